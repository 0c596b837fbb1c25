-- Reads the steps of a claim. The lock makes it wait for a transaction that has saved steps and may still commit.
SELECT IFNULL(data, X'') FROM {table} WHERE ({owned}) AND {state} = 'CONSUMING' AND NOT ({absent}) FOR UPDATE
