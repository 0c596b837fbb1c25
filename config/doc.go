// Package config loads a consumer's settings from a file and the environment, and validates them. Use it to keep
// settings out of your code. Package config/open builds the store and the listener from a configuration; dedupctl uses
// both packages.
//
// Start with [Load]. It reads a YAML file without connecting to any server, and returns a [Config] or [Problems]:
//
//	consumer.yaml: defaults.lease: 10: needs a unit, e.g. 10s
//	consumer.yaml: topics[0].nme: unknown key; did you mean "name"?
//
// If your service already reads its settings with viper, use [FromViper] instead. After either, log
// [Config.Warnings], which lists settings that work but are probably not what you want.
//
// Stores and listeners validate their own options, such as the table name or whether the retention outlasts the
// retries. Packages open and openkafka report those problems in the same format. "dedupctl config validate" finds both
// kinds without a server.
//
// # Strictness
//
// Keys must be spelled exactly and appear only once. Durations need a unit, strings that look like numbers need quotes,
// and numbers must not have leading zeros. A file must contain a single YAML document of at most 1 MiB. With
// [FromViper], viper parses the file instead. It ignores the case of keys, and reads 010 in YAML as octal.
//
// A duration may start with days of 24 hours, as in 7d or 1d12h. Booleans and names such as info may be in any letter
// case, and 1 and 0 mean true and false. A Config that you build in code needs the names in lower case.
//
// # Environment and secrets
//
// The variable DEDUP_ROCKETMQ_GROUP overrides the key rocketmq.group. Every key outside the topics list has such a
// variable. Separate list items with commas, semicolons or white space. An empty variable counts as not set. An unknown
// variable that starts with DEDUP_ROCKETMQ_, DEDUP_KAFKA_, DEDUP_STORE_ or DEDUP_DEFAULTS_ is an error, and any other
// unknown DEDUP_ variable is a warning.
//
// Placeholders are not expanded. A value that contains ${NAME}, ${NAME:default} or $(NAME) is an error, unless a
// variable overrides it. A key template therefore cannot have a $ directly before a field, as in ${json:amount}. A
// secret is rejected only if it is nothing but a placeholder, and $NAME is ordinary text.
//
// Put secrets in the environment, or in a file named by the corresponding _file key. Line breaks at the end of that
// file are removed; at the end of a variable, they are kept and cause a warning. A database's entire DSN is treated as
// a secret. Paths are relative to the configuration file's directory. Printing a Config never reveals a secret.
//
// Each new connection to Redis, MySQL, PostgreSQL or Kafka reads its password_file or dsn_file again, unless a URL or
// your code has replaced the loaded value. Only the password is taken from a DSN, because another address or user can
// be another store. If the rest has changed, or the file is unreadable or empty, the last password stays in use, and
// one warning goes to slog.Default. RocketMQ's keys and the sentinels' own password are read only once, because those
// clients cannot change them. Kubernetes does not update a Secret that is mounted with subPath. Each TLS handshake
// reads cert_file and key_file again, but not ca_file.
//
// # Keys
//
//	key                 default    meaning
//	application         the group  first part of every key; set it only if several groups should share the work, because
//	                               they then skip each other's messages
//	drain_timeout       30s        how long shutdown waits for running handlers and their records
//	pause_after         0          pause a topic when this many different keys have failed in a row; 0 is off; not with
//	                               rocketmq.orderly or kafka.order: partition
//
//	rocketmq.name_servers                    required        list of host:port or http://host:port
//	rocketmq.group                           required        consumer group
//	rocketmq.namespace                       none            prefix of group, topics and keys; two namespaces share no
//	                                                         keys
//	rocketmq.instance_name                   unique          name of this client; two clients on one machine need
//	                                                         different ones
//	rocketmq.access_key                      none            account, if the broker uses access control
//	rocketmq.secret_key                      none            its secret
//	rocketmq.secret_key_file                 none            file that holds the secret
//	rocketmq.tls                             false           encrypt the connection; the client does not verify the
//	                                                         server
//	rocketmq.orderly                         false           preserve order in each queue; batch_parallel is then 1, and
//	                                                         max_reconsume_times has no limit unless you set it
//	rocketmq.consume_from                    last            first or last message of the topic: where a new group
//	                                                         starts
//	rocketmq.consume_message_batch_max_size  1               messages per batch, 1 to 1024
//	rocketmq.consume_goroutines              20              concurrent batches per topic, 1 to 100000
//	rocketmq.batch_parallel                  16              concurrent messages per batch, 1 or more
//	rocketmq.consume_timeout                 15m             after this time the client sends a running message back
//	rocketmq.max_reconsume_times             16              retries before a message goes to the dead-letter queue; -1
//	                                                         means 16
//	rocketmq.delay_levels                    1s 5s 10s … 2h  delays between retries; must match messageDelayLevel on
//	                                                         the broker
//
//	kafka.brokers             required         list of host:port; omit the rocketmq section if you set it
//	kafka.group               required         consumer group
//	kafka.consume_from        first            first or last message of the topic: where a new group starts
//	kafka.order               key              which messages keep their order: key, those with the same Kafka key,
//	                                           and a partition's messages without one; key_only, only those with the
//	                                           same Kafka key; partition, all of a partition; none
//	kafka.parallel            32               messages that run concurrently, 1 to 10000
//	kafka.window              10000            how far a partition may be read beyond its first unfinished message, 1 to
//	                                           1000000
//	kafka.buffer_mb           64               memory for the unfinished messages of all partitions, 1 to 65536
//	kafka.retries             1s 5s 10s … 10m  delays between retries; after the last, a message becomes a dead letter
//	kafka.retry_topic         GROUP-retry      topic for retries with order: none
//	kafka.dead_letter_topic   GROUP-dead       topic for dead letters
//	kafka.session_timeout     45s              how long a dead consumer keeps its partitions, 1s or more
//	kafka.instance_id         none             group.instance.id, for static membership; each consumer needs its own,
//	                                           and the same one after a restart
//	kafka.tls.enabled         false            encrypt the connection and verify the server
//	kafka.tls.insecure        false            encrypt, but do not verify the server
//	kafka.tls.ca_file         the system's     PEM file with the CAs to trust
//	kafka.tls.cert_file       none             PEM file with the certificate of this client; needs key_file
//	kafka.tls.key_file        none             PEM file with its private key
//	kafka.tls.server_name     from brokers     name in the certificates of the brokers
//	kafka.sasl.mechanism      none             how to authenticate: plain, scram-sha-256 or scram-sha-512
//	kafka.sasl.username       none             user
//	kafka.sasl.password       none             its password
//	kafka.sasl.password_file  none             file that holds the password
//
//	store.type           redis  redis, mysql, postgres, sqlite, layered or memory
//	store.no_error_text  false  do not save error text, which may contain customer data
//
//	store.layered.index        mysql  mysql, postgres or sqlite: the database that holds the records
//	store.layered.recent       redis  the cache of done keys: redis, or memory if all duplicates reach the same process
//	store.layered.retention    15m    how long the cache remembers a done key, 1s or more
//	store.layered.filter       none   the filter for transactions: bloom, bitmap for numeric keys, or redis to share one
//	store.layered.filter_keys  0      expected number of done keys; required with a filter
//
//	store.redis.addrs                   required      list of host:port: the server, the nodes of a cluster, or the
//	                                                  sentinels; or one redis:// or rediss:// URL
//	store.redis.username                none          Redis user
//	store.redis.password                none          its password
//	store.redis.password_file           none          file that holds the password
//	store.redis.db                      0             database number
//	store.redis.cluster                 false         true if addrs are nodes of a cluster
//	store.redis.sentinel.master_name    none          name of the master, if addrs are sentinels
//	store.redis.sentinel.username       none          user of the sentinels
//	store.redis.sentinel.password       none          password of the sentinels
//	store.redis.sentinel.password_file  none          file that holds the password
//	store.redis.tls.enabled             false         encrypt the connection and verify the server
//	store.redis.tls.insecure            false         encrypt, but do not verify the server
//	store.redis.tls.ca_file             the system's  PEM file with the CAs to trust
//	store.redis.tls.cert_file           none          PEM file with the certificate of this client; needs key_file
//	store.redis.tls.key_file            none          PEM file with its private key
//	store.redis.tls.server_name         from addrs    name in the certificate of the server
//	store.redis.pool_size               the client's  connections per server
//	store.redis.dial_timeout            5s            connection timeout
//	store.redis.read_timeout            1s            time to wait for a response; less than a 12th of every lease
//	store.redis.prefix                  dedup:        prefix of all records; leave it out with java_compatible
//	store.redis.allow_eviction          false         accept a server that drops records when its memory is full
//	store.redis.no_info                 false         never send INFO, for proxies that reject it; hides evictions
//	store.redis.compact                 0             expected number of done keys; if set, they take less memory
//	store.redis.java_compatible         false         share records with consumers that use the Java library
//
//	store.mysql.dsn              none          user:password@tcp(host:port)/database?parameter=value; for dedupctl, a
//	                                           line for each shard
//	store.mysql.dsn_file         none          file that holds the dsn
//	store.mysql.address          required      host:port of the server; leave it and the next four out if you set a dsn
//	store.mysql.database         required      database that holds the table
//	store.mysql.username         required      user of the database
//	store.mysql.password         none          its password
//	store.mysql.password_file    none          file that holds the password
//	store.mysql.tls.enabled      false         encrypt the connection and verify the server
//	store.mysql.tls.insecure     false         encrypt, but do not verify the server
//	store.mysql.tls.ca_file      the system's  PEM file with the CAs to trust
//	store.mysql.tls.cert_file    none          PEM file with the certificate of this client; needs key_file
//	store.mysql.tls.key_file     none          PEM file with its private key
//	store.mysql.tls.server_name  from address  name in the certificate of the server
//	store.mysql.max_open         40            connections, 4 to 10000
//	store.mysql.max_lifetime     30m           age at which a connection is replaced
//	store.mysql.table            dedup_record  table of the records; t_rocketmq_dedup with java_compatible
//	store.mysql.migrate          false         create or update the table at startup
//	store.mysql.java_compatible  false         share records with consumers that use the Java library
//	store.mysql.skew             10s           allowed clock offset of Java consumers, up to 1h; needs java_compatible
//
//	store.postgres.dsn              required      postgres://user:password@host:port/database, or keyword=value pairs
//	store.postgres.dsn_file         none          file that holds the dsn
//	store.postgres.max_open         40            connections, 4 to 10000
//	store.postgres.max_lifetime     30m           age at which a connection is replaced
//	store.postgres.table            dedup_record  table of the records; may include its schema, such as billing.inbox
//	store.postgres.migrate          false         create the table at startup
//
//	store.sqlite.file          required      database file; created if it is missing
//	store.sqlite.table         dedup_record  table of the records
//
//	store.sweep.enabled  true  delete expired records; with mysql, postgres and sqlite
//	store.sweep.batch    5000  maximum records examined at a time, 1 to 10000
//
//	defaults.lease              30s          how long a key stays claimed after its consumer dies
//	defaults.max_consume_time   10m          time limit for one run of the handler
//	defaults.retention          24h          how long a done key is remembered; longer than all retries together
//	defaults.attempt_retention  24h          how long the attempts and saved steps of a retrying key are remembered; if
//	                                         omitted, the same as retention, but at least 3h
//	defaults.max_attempts       0            runs before a message goes to the dead-letter queue; 0: no limit of its own
//	defaults.mode               enforce      enforce skips duplicates; shadow only counts them, and never waits for a
//	                                         store that is down
//	defaults.on_store_down      wait         while the store is down: wait for it, retry the message later, or run it
//	                                         without protection
//	defaults.on_conflict        dead_letter  for a message whose key is done with a different fingerprint: dead_letter or
//	                                         skip
//	defaults.store_wait         1m40s        how long a message waits for a store that is down, before it runs and
//	                                         again to write its record; less if rocketmq.consume_timeout is short
//	defaults.busy_wait          off          how long a duplicate waits for its key before it is sent back; with
//	                                         kafka.order: none, off means 1s
//
//	topics[].name               required        topic
//	topics[].tags               *               all messages, or tags such as paid || refunded
//	topics[].key                default         the business key, such as json:order.no, or custom; required with
//	                                            java_compatible
//	topics[].key_without_tag    false           true: a key runs once, regardless of its tag; false: once for each tag
//	topics[].same_key_as        none            earlier key settings whose records still count, such as json:orderNo;
//	                                            the error after a key change lists them
//	topics[].missing_key        none            By default, a message without its key is retried without running. With
//	                                            run, it runs under the default key. With dead_letter, it becomes a dead
//	                                            letter immediately. On Kafka, a tombstone runs by default. retry also
//	                                            retries tombstones, and every message whose key cannot be read
//	topics[].fingerprint        none            what duplicates must share besides the key, such as json:order.amount,
//	                                            or custom; not with java_compatible
//	topics[].lease              as in defaults  see defaults.lease
//	topics[].max_consume_time   as in defaults  see defaults.max_consume_time
//	topics[].retention          as in defaults  see defaults.retention
//	topics[].attempt_retention  as in defaults  see defaults.attempt_retention
//	topics[].max_attempts       as in defaults  see defaults.max_attempts
//	topics[].mode               as in defaults  see defaults.mode
//	topics[].on_store_down      as in defaults  see defaults.on_store_down
//	topics[].on_conflict        as in defaults  see defaults.on_conflict
//	topics[].store_wait         as in defaults  see defaults.store_wait
//	topics[].busy_wait          as in defaults  see defaults.busy_wait
//
//	log.level   info  only for dedupctl: debug, info, warn or error
//	log.format  text  only for dedupctl: text or json
//
// Write durations as 500ms, 10s, 5m or 24h; busy_wait also accepts 0 or off. A configuration describes a single
// database; to shard records across several, set up the store in code.
package config
