import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHistoryEvent } from '../../protocol/wire/index.ts'
import { rebalancingsIn } from './rebalancing.ts'

const event = (minute: number, step: string, from: string, to?: string) => {
  const common = { type: 'relieved', by: 'S1', run: 'a', number: 1, space: 'users.2', weight: 0.3 }
  const text = JSON.stringify({ ...common, atMs: minute * 60_000, load: 1 + minute / 10, step, from, to })
  return decodeHistoryEvent(text) ?? assert.fail(text)
}

test('steps by load that follow each other are one incident', () => {
  const events = [event(0, 'split', 'S2'), event(1, 'replica', 'S2', 'S5'), event(4, 'replica', 'S3', 'S6')]
  assert.deepEqual(
    rebalancingsIn([...events, event(20, 'leader', 'S3', 'S4')]).map(({ text }) => text),
    [
      'S2 and S3 were overloaded (load up to 1.4) by users: 1 split and 2 replica moves.',
      'S3 was overloaded (load 3): the leadership of users.2 moved to S4.',
    ],
  )
})
