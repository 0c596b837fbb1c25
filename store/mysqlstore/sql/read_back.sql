-- What became of calls that the result of their statement does not answer: one
-- row for each record that is still there.
SELECT {key}, {state}, owner, attempts, runs, found, decision, fence, {absent}, {leaseEnd} - {now}
FROM {table} WHERE {keys}
