# Everything that can go wrong in one file; wrong.golden has what is said about it.
application: [a, b]
aplication: billing
rocketmq:
  name_servers: ["10.0.0.1", "10.0.0.2:9876;10.0.0.3:9876", "user:hunter2@10.0.0.4:9876x"]
  consumer_group: billing
  groop: billing
  namespace: shop%eu
  access_key: AK
  secretKey: hunter2
  consume_from: yesterday
  consumeTimeout: 15m
  consume_timeout: 0s
  consume_message_batch_max_size: 2000
  batch_parallel: 1.5
  consume_goroutines: many
  max_reconsume_times: 0
  delay_levels: [1s, 5s, 5s, 10]
  tls: yes
store:
  type: redis
  redis:
    addrs: [10.0.0.5:6379, 10.0.0.6:6379]
    password: 4711
    password_file: /nowhere/redis.password
    sentinel: {username: watch}
    db: -1
    cluster: true
    tls: {ca_file: ca.pem}
    prefix: "{dedup}"
    read_timeout: 1w
    hunter: hunter2
  mysql: hunter2
  mongo: hunter2
defaults:
  lease: 10
  max_consume_time: -5m
  retention: 24
  attempt_retention: 1 hour
  max_attempts: -2
  on_store_down: pause
redis:
  password: hunter2
lease: 30s
topics:
  - name: orders
    key: order.no
    retention: 100us
  - name: orders
    nme: orders
    key: "{topic}"
    tags: a, b
    lease: 1h
    max_consume_time: 5m
  - key: json:order.no
    keys: keys
  - refunds
store.type: redis
drain_timeout: 30s
log: debug
