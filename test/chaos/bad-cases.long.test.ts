/** Runs the stress cases of `npm run chaos:stress` at small scale. Memory is measured only on Linux. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import {
  type CaseReport,
  garbage,
  idleConnections,
  stoppedLeader,
  unreadAnswers,
  watchBacklog,
} from './bad-cases.testkit.ts'

const GROWN_MIB = 256
const CASES: Readonly<Record<string, () => Promise<CaseReport>>> = {
  'a leader that is stopped under load: the others go on, and it steps down when it runs again': () =>
    stoppedLeader({ forMs: 4_000, grownMiB: GROWN_MIB }),
  'a watcher from the beginning, and one that never reads, over a backlog': () =>
    watchBacklog({ events: 20_000, grownMiB: GROWN_MIB }),
  'clients that ask for much and never read': () =>
    unreadAnswers({ connections: 2, calls: 200, isAwaited: false, grownMiB: GROWN_MIB }),
  'garbage on the port of clients and members': () => garbage({ rounds: 1, grownMiB: GROWN_MIB }),
  'idle connections': () => idleConnections({ count: 300, grownMiB: GROWN_MIB }),
}
const lacksLinux = !existsSync('/proc/self/clear_refs') && 'memory is measured by way of Linux'

for (const [what, play] of Object.entries(CASES))
  test(`${what}: nothing acknowledged is lost, memory is bounded`, { skip: lacksLinux }, async (t) => {
    const { saw, beforeMiB, peakMiB, problems } = await play()
    t.diagnostic(`${saw}; memory ${beforeMiB.toFixed(0)} MiB, at most ${peakMiB.toFixed(0)}`)
    assert.deepEqual(problems, [])
  })
