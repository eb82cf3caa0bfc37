md5:
  hash: md5
  hash_tag: "{}"
  servers:
    - 10.0.0.1:11211:1
    - 10.0.0.2:11211:2
modula:
  distribution: modula
  servers:
    - 10.0.0.1:6379:1 a
    - 10.0.0.2:6379:1 b
