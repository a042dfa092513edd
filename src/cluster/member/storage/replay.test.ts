import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId, logIndex, term } from '../../../platform/base/index.ts'
import { planReplay, type StoredLogs } from './replay.ts'

/** Each digit is the term of an entry. Only the first entry is known to be committed. */
const logOf = (terms: string): StoredLogs => [
  {
    group: groupId(1),
    base: { index: logIndex(0), term: term(0), config: EMPTY },
    hardState: { term: term(9), vote: undefined, commit: logIndex(1) },
    lastIndex: logIndex(terms.length),
    termRuns: Array.from(new Set(terms), (digit) => ({
      term: term(Number(digit)),
      firstIndex: logIndex(terms.indexOf(digit) + 1),
    })),
    configEntries: [],
  },
]

function replayed(...logs: readonly string[]): readonly string[] {
  const all = logs.map(logOf)
  return logs.map((log) => log.slice(0, planReplay(logOf(log), all)[0]?.hardState?.commit ?? 1))
}

test('a replay follows the log with the highest last term, then index', () => {
  assert.deepEqual(replayed('111'), ['111'])
  assert.deepEqual(replayed('11111', '112'), ['1', '112'])
  assert.deepEqual(replayed('112', '1122', '111', '11'), ['112', '1122', '1', '11'])
})
