import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerEvent } from '../../cluster/member/index.ts'
import type { World } from '../../platform/world/index.ts'
import { withLogWarnings } from './log-warnings.ts'

test('logged errors become throttled warnings after the turn, unless they have an event of their own', () => {
  const events: ServerEvent[] = []
  const deferred: (() => void)[] = []
  const world = { diagnostics: { log() {}, enabled: () => false }, endOfTurn: (run: () => void) => deferred.push(run) }
  const { diagnostics } = withLogWarnings(world as unknown as World, (event) => events.push(event))
  for (let i = 0; i < 3; i++) diagnostics.log('error', 'files-lost', { part: 7n, bytes: 5, why: undefined })
  diagnostics.log('error', 'peer-refused')
  diagnostics.log('warn', 'slow-sync')
  assert.equal(events.length, 0)
  for (const run of deferred) run()
  const message = 'the server reports files-lost (part: 7, bytes: 5). Run skein doctor on the cluster.'
  assert.deepEqual(events, [
    { type: 'warning', code: 'server-log', message },
    { type: 'warning', code: 'server-log', message: `${message} (2 times)` },
  ])
})
