-- The table of records. Keys are compared byte for byte: BINARY and VARBINARY neither fold case nor
-- ignore trailing spaces. Times are Unix milliseconds by the server's clock; durations are milliseconds.
CREATE TABLE IF NOT EXISTS {table} (
  scope         BINARY(8)        NOT NULL COMMENT 'hash of application and topic; zeros for heartbeats and metadata',
  tag           VARBINARY(256)   NOT NULL COMMENT 'a tag or id over 255 bytes is stored as ~ and its SHA-256',
  id            VARBINARY(256)   NOT NULL COMMENT 'the business key',
  status        ENUM('CONSUMING','RELEASED','CONSUMED','DEAD','HEARTBEAT','METADATA') NOT NULL,
  owner         BINARY(16)       NOT NULL COMMENT 'owner ID of the delivery that wrote status',
  expire_time   BIGINT           NOT NULL COMMENT 'when the record counts as absent; a lease ends retention_ms before',
  retention_ms  BIGINT           NOT NULL COMMENT 'retention; for CONSUMING and RELEASED the attempt retention',
  lease_ms      BIGINT           NULL COMMENT 'lease of a claim',
  attempts      INT              NULL COMMENT 'claims, except those released before the handler ran; NULL is 1',
  runs          INT              NULL COMMENT 'claims that were released after the handler ran; NULL is 0',
  fencing_token BIGINT           NULL COMMENT 'last fencing token, or the number of a heartbeat',
  fingerprint   BIGINT           NULL COMMENT 'fingerprint of the message that completed the key',
  data          VARBINARY(16000) NULL COMMENT 'saved steps of an unfinished key, or metadata text',
  PRIMARY KEY (scope, tag, id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8 COMMENT='rocketmq-dedup records'
