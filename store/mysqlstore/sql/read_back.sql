-- Reads the rows of calls whose results the last insert ID and the affected row count did not determine.
SELECT {uniqueKey}, {state}, owner, attempts, runs, found, decision, fence, {absent}, {leaseEnd} - {now}
FROM {table} WHERE {keys}
