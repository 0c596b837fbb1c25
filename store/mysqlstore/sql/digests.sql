-- Reads a page of done keys from the index status_expire_time alone; other columns would cost a random read for
-- each row. A record that expires in more than a hundred years has lost its expiry and is skipped.
SELECT {uniqueKey}, expire_time
FROM {table} WHERE expire_time > {now} + {minExpiresIn} AND expire_time <= {now} + 3153600000000 AND {where}
