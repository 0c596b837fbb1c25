-- Reads the steps of a claim. The lock makes it wait for a transaction that has saved steps and may still commit.
-- There is no IFNULL, because OceanBase can misread an empty hex literal in it as three characters.
SELECT IF(data IS NULL, X'', data) FROM {table} WHERE ({owned}) AND {state} = 'CONSUMING' AND NOT ({absent}) FOR UPDATE
