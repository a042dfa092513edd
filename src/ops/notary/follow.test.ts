/** Tests changes that arrive while others are being signed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { follow, type Journal } from './index.ts'

const batchOf = (revision: number) => ({
  revision,
  events: [{ type: 'put', kv: { key: utf8('a'), value: utf8(String(revision)), modRevision: revision } }],
})

test('a change is signed, however soon it comes after the one before', async () => {
  for (let turns = 0; turns < 20; turns++) {
    const stop = new AbortController()
    let onFirst = (): void => {}
    const first = new Promise<void>((resolve) => (onFirst = resolve))
    let onClose = (): void => {}
    const closed = new Promise<void>((resolve) => (onClose = resolve))
    async function* batches() {
      yield batchOf(2)
      await first
      for (let i = 0; i < turns; i++) await Promise.resolve()
      yield batchOf(3)
      await closed
    }
    const client = {
      range: async () => ({ header: { revision: 3 } }),
      watch: () => ({ [Symbol.asyncIterator]: batches, disableFailover() {}, close: () => onClose() }),
    } as unknown as Client
    const signed: number[] = []
    const journal = {
      note: { first: 1 },
      revision: 0,
      size: 0,
      add: async (leaves: readonly { revision: number }[]) => {
        onFirst()
        // The next change may come before these are signed, or at any moment after it.
        for (let i = 0; i < 10; i++) await Promise.resolve()
        signed.push(...leaves.map(({ revision }) => revision))
      },
    } as unknown as Journal
    const following = follow({
      client,
      journal,
      signal: stop.signal,
      onSigned: () => {},
      onDiskFull: () => {},
      clock: { setTimer: () => assert.fail('nothing waits for time') } as never,
    })
    await new Promise((resolve) => setImmediate(resolve))
    assert.deepEqual(signed, [2, 3], `${turns} turns after the first one was signed`)
    onClose()
    await following
  }
})
