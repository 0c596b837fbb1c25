-- The notes of some boards, each with its age in milliseconds.
SELECT {names}, note, GREATEST({now} - change_time, 0)
FROM {table} WHERE ({boards}) AND topic = '' AND expire_time > {now}
