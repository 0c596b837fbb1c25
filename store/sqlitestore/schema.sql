-- One row per key. The rows are stored in the order of their keys, so that keys that arrive in order share pages.
-- Durations and times are in milliseconds, times since 1970 by the machine's clock.
CREATE TABLE IF NOT EXISTS "dedup_record" (
  application          BLOB    NOT NULL, -- the parts of the key; one over 255 bytes as ~ and its SHA-256
  topic                BLOB    NOT NULL,
  tag                  BLOB    NOT NULL,
  id                   BLOB    NOT NULL,
  status               TEXT    NOT NULL, -- CONSUMING, RELEASED, CONSUMED or DEAD
  owner                BLOB    NOT NULL, -- owner ID of the latest claim, release, complete or dead letter
  attempts             INTEGER NOT NULL, -- claims, not counting those that were released without a run
  runs                 INTEGER NOT NULL, -- claims that were released after a run
  lease_ms             INTEGER NOT NULL, -- of a claim
  attempt_retention_ms INTEGER NOT NULL, -- of a claim: its lease ends this long before expire_time
  retention_ms         INTEGER NOT NULL, -- of a done or dead key
  fencing_token        INTEGER NOT NULL, -- the latest one, 0 if none
  expire_time          INTEGER NOT NULL, -- from this time on the row counts as absent, whatever its status
  fingerprint          INTEGER NOT NULL, -- of a done key, as a signed number; 0 if none
  steps                BLOB,             -- the saved steps of a key that is not done, NULL if none
  PRIMARY KEY (application, topic, tag, id)
) WITHOUT ROWID;
-- Done rows are not in this index, so it stays small.
CREATE INDEX IF NOT EXISTS "dedup_record_unfinished" ON "dedup_record" (application, topic, tag, id)
  WHERE status <> 'CONSUMED';
-- Metadata for operators.
CREATE TABLE IF NOT EXISTS "dedup_record_metadata" (
  group_name  BLOB    NOT NULL,
  name        TEXT    NOT NULL,
  text        BLOB    NOT NULL,
  write_time  INTEGER NOT NULL,
  expire_time INTEGER NOT NULL,
  PRIMARY KEY (group_name, name)
);
CREATE INDEX IF NOT EXISTS "dedup_record_metadata_expiry" ON "dedup_record_metadata" (expire_time);
