/** Tests the expiry of backup pins. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, latin1, ok } from '../../platform/base/index.ts'
import { PINS } from '../metadata/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { Compare, KeyValue } from '../../protocol/etcd/index.ts'
import { createTasks, processUptime } from '../../platform/tasks/index.ts'
import { storedAs, readingOf } from './fake-space.testkit.ts'
import { expirePins, type PinExpiryContext } from './pin-expiry.ts'

const MINUTE_MS = 60_000
const PLENTY_BYTES = 1e12

/** Sets up a space with pins and the expiry task. */
function begin(names: readonly string[]) {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const holds = new Map<string, KeyValue>()
  const state = {
    leads: true,
    hasReplica: true,
    hasQuorum: true,
    roomBytes: PLENTY_BYTES,
    beforeCommit: (): void => undefined,
  }
  let revision = 10
  const renew = (name: string): void => {
    const key = new TextEncoder().encode(`${PINS}${name}`)
    holds.set(name, { ...storedAs(key, new Uint8Array()), modRevision: ++revision })
  }
  for (const name of names) renew(name)
  const isMet = ({ key, operand }: Compare): boolean => {
    const { modRevision = 0 } = holds.get(latin1(key).slice(PINS.length)) ?? {}
    return operand?.type === 'mod' && operand.revision === modRevision
  }
  const files: Pick<PinExpiryContext['metadata'], 'read' | 'commit'> = {
    read: (ranges, untilMs, done) =>
      state.hasQuorum
        ? readingOf([...holds.values()])(ranges, untilMs, done)
        : done(err({ code: 'ServiceUnavailable', message: 'no quorum' })),
    commit({ compare, success }, _patience, done) {
      state.beforeCommit()
      const succeeded = compare.every(isMet)
      if (succeeded)
        for (const one of success)
          if (one.type === 'deleteRange') holds.delete(latin1(one.deleteRange.key).slice(PINS.length))
      done(ok({ succeeded, responses: [] }))
    },
  }
  const tasks = createTasks(world)
  const uptime = processUptime(world.clock)
  expirePins({
    world,
    tasks,
    metadata: files as PinExpiryContext['metadata'],
    leads: () => state.leads,
    uptime: { timers: (task) => (state.hasReplica ? uptime.timers(task) : undefined) },
    leastRoomBytes: (done) => done(state.roomBytes),
  }).wake()
  const pass = (ms: number): void => void simulation.run({ untilMs: simulation.nowMs + ms })
  return { holds, state, renew, pass, close: () => tasks.close() }
}

test('a pin lasts while it is renewed, and expires within minutes afterwards', () => {
  const { holds, renew, pass, close } = begin(['renewed', 'left'])
  for (let minute = 0; minute < 10; minute++) {
    assert.equal(holds.has('left'), minute < 4 && (minute < 3 || holds.has('left')), `minute ${minute}`)
    renew('renewed')
    pass(MINUTE_MS)
  }
  close()
  assert.deepEqual([...holds.keys()], ['renewed'])
})

test('all pins are dropped if a server is nearly full', () => {
  const { holds, state, renew, pass, close } = begin(['one', 'other'])
  state.roomBytes = 1_073_741_824
  pass(MINUTE_MS)
  assert.equal(holds.size, 2)
  state.roomBytes--
  state.beforeCommit = () => renew('one')
  pass(MINUTE_MS / 2)
  assert.ok(!holds.has('other'))
  close()
})

test('a pin renewed concurrently with its expiry stays', () => {
  const { holds, state, renew, pass, close } = begin(['one'])
  state.beforeCommit = () => renew('one')
  pass(10 * MINUTE_MS)
  assert.equal(holds.size, 1)
  close()
})

test('an abandoned pin expires although no server leads for long', () => {
  const { holds, state, pass, close } = begin(['one'])
  pass(MINUTE_MS)
  state.leads = false
  pass(3 * MINUTE_MS)
  close()
  assert.equal(holds.size, 0)
})

test('an outage does not count against a pin', () => {
  const { holds, state, pass, close } = begin(['one'])
  pass(MINUTE_MS)
  state.hasQuorum = false
  pass(10 * MINUTE_MS)
  state.hasQuorum = true
  pass(MINUTE_MS)
  assert.equal(holds.size, 1)
  pass(3 * MINUTE_MS)
  close()
  assert.equal(holds.size, 0)
})

test('a server without a replica expires no pin', () => {
  const { holds, state, pass, close } = begin(['one'])
  Object.assign(state, { leads: false, hasReplica: false })
  pass(10 * MINUTE_MS)
  close()
  assert.equal(holds.size, 1)
})
