/** The sweeps of cached responses, under compactions, failovers and failed proposals. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { err, failure, logIndex, ok, spaceId, text, utf8, type Done } from '../../../platform/base/index.ts'
import { createTasks, processUptime } from '../../../platform/tasks/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { DROP_RESPONSES } from '../../../protocol/wire/index.ts'
import { cacheResult } from '../../../replication/replica/proposals/sessions.ts'
import { startSweeper } from './sweeper.ts'

const SPACE = spaceId(0)
const MINUTE_MS = 60_000
const SESSION_COUNT = 230

const idOf = (number: number): string => `session-${number}`.padEnd(16)

/** More sessions than two pages have. Each has one response, of a revision from 1 to 100. */
function engineWithSessions() {
  const engine = createSortedEngine()
  const revisions = new Map<string, number>()
  for (let number = 1; number <= SESSION_COUNT; number++) {
    const applied = { revision: 1 + ((number * 37) % 100), body: new Uint8Array(20) }
    const session = { id: utf8(idOf(number)), sequence: 1 }
    cacheResult(engine, engine.writer, SPACE, { session, fingerprint: 0, index: logIndex(number), applied })
    revisions.set(idOf(number), applied.revision)
  }
  return { engine, revisions }
}

const { engine, revisions } = engineWithSessions()

function checkSweeps(dice: Dice, reach: Reach): void {
  const clock = manualClock()
  // A full disk sweeps up to the newest revision. Otherwise the sweep follows compactions.
  const isShortOfRoom = dice.chance(0.3)
  const delayMs = isShortOfRoom ? MINUTE_MS : 10 * MINUTE_MS
  const history = [{ atMs: clock.monotonicMs(), revision: 0 }]
  const revisionAt = (ms: number): number => history.findLast(({ atMs }) => atMs <= ms)?.revision ?? 0
  const newest = (): number => revisionAt(Infinity)
  const state = { role: 'leader', refusal: undefined as unknown, failureRate: 0 }
  const kept = new Map(revisions)
  const uptime = processUptime(clock)
  const timers = uptime.timers(isShortOfRoom ? 'sweep-crowding-responses' : 'sweep-responses') ?? assert.fail()
  let [proposals, lastAccepted] = [0, Infinity]

  const propose = ({ bytes }: { readonly bytes: Uint8Array }, done: Done<void>): void => {
    const command = DROP_RESPONSES.decode(bytes)
    assert.ok(command.ok && state.role === 'leader' && state.refusal === undefined)
    const { beforeRevision, sessions } = command.value
    assert.ok(beforeRevision <= revisionAt(clock.monotonicMs() - delayMs), 'a client may still be retrying')
    if (++proposals > lastAccepted || dice.chance(state.failureRate))
      return (reach('failure'), done(err(failure('no-leader', 'there is no leader'))))
    for (const id of sessions) kept.delete(text(id))
    return done(ok())
  }
  const replica = {
    store: {
      get revision() {
        return newest()
      },
      oldVersionsRemovedTo: () => (isShortOfRoom ? 0 : newest()),
    },
    uptime,
    bounds: dice.pick(undefined, { ofShard: true }),
    status: () => state,
    refusalOfClients: () => state.refusal,
    propose,
  }
  const member = {
    world: { clock },
    settings: { requestTimeoutMs: 1_000 },
    storage: { engine },
    tasks: createTasks({ clock, random: dice as never }),
  }
  const stop = startSweeper(member as never, SPACE, replica as never, () => isShortOfRoom)
  const assertSweptBefore = (revision: number): void => assert.ok(Math.min(...kept.values()) >= revision)
  const run = (steps: number, before: () => void): void => {
    for (let step = 0; step < steps; step++) {
      before()
      clock.advance(delayMs / 2)
      assertSweptBefore(Number(timers.note('swept') ?? 0))
    }
  }
  const write = (): void => void history.push({ atMs: clock.monotonicMs(), revision: newest() + dice.between(1, 4) })

  run(12, () => {
    if (dice.chance(0.7)) write()
    state.role = dice.chance(0.8) ? 'leader' : 'follower'
    state.refusal = dice.chance(0.15) ? 'restoring' : undefined
    state.failureRate = dice.pick(0, 0.5)
    lastAccepted = proposals + dice.pick(1, Infinity)
    // A crash may undo the start of a timer, and the next sweep then has another revision.
    if (dice.chance(0.2)) timers.keepOnly(['swept'])
  })
  lastAccepted = Infinity
  Object.assign(state, { role: 'leader', refusal: undefined, failureRate: 0 })
  const busyFrom = newest()
  run(10, write)
  assertSweptBefore(busyFrom)
  state.failureRate = 0.2
  run(16, () => {})
  assertSweptBefore(newest())
  const hasQueues = replica.bounds === undefined && !isShortOfRoom
  assert.equal(uptime.timers('sweep-queues')?.note('swept'), hasQueues ? `${newest()}` : undefined)
  const idleFrom = proposals
  run(6, () => {})
  assert.equal(proposals, idleFrom, 'an idle group stops writing')
  stop()
  assert.equal(clock.pendingTimers(), 0)
}

test('the leader drops every old response, none early, however often the history is compacted', async () => {
  await checkCases({ word: 'storage/sweeper', count: 25, reaches: ['failure'] }, checkSweeps)
})
