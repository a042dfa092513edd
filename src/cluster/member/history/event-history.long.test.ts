/** The event history survives crashes, is bounded, and never blocks the server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, term, text, utf8 } from '../../../platform/base/index.ts'
import { createSimulation, type SimProcess } from '../../../lab/index.ts'
import type { HistoryEvent } from '../../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { openEventsFile, type StoredEvents } from './events-file.ts'
import { createEventHistory, type EventHistory } from './event-history.ts'

const FILE = 'data/past.events'

type Stage = { readonly machine: SimProcess; open(run: number): EventHistory; sleep(ms: number): Promise<void> }

function stage(name: string, act: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const machine = simulation.process('S1')
    const open = (run: number): EventHistory =>
      createEventHistory({
        world: machine.world,
        directory: 'data',
        name: 'S1',
        run: `a.${run}`,
        agreedMs: () => machine.world.clock.wallMs(),
        onRecorded: () => undefined,
      })
    const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
    const made = new Promise<void>((done) => machine.world.disk.makeDirectory('data', () => done()))
    await simulation.runAsync(async () => {
      await made
      await act({ machine, open, sleep })
    })
  })
}
const types = (eventHistory: EventHistory): readonly string[] => eventHistory.since().events.map(({ type }) => type)

stage(
  'a killed process loses nothing, and its next run knows when it was last alive',
  async ({ machine, open, sleep }) => {
    const first = open(1)
    first.record({ type: 'started' })
    for (const space of [3, 1, 2]) first.recordSpaceEvent(groupId(space), { type: 'leads', term: term(4) })
    await sleep(5_500)
    const diedMs = machine.world.clock.wallMs()
    machine.crash({ keepWrites: true, silent: false })
    await sleep(10_000)
    machine.restart()
    const second = open(2)
    second.record({ type: 'started' })
    await sleep(100)
    assert.deepEqual(types(second), ['started', 'leads', 'started'])
    const [, leads, started] = second.since().events
    assert.ok(leads?.type === 'leads' && leads.spaces === '1-3')
    assert.ok(started?.type === 'started' && started.wasStopped === false)
    assert.ok(Math.abs(diedMs - (started.aliveMs ?? 0)) <= 1_000)
  },
)

stage('events of a space keep their order, also if they are told together', async ({ open, sleep }) => {
  const eventHistory = open(1)
  eventHistory.record({ type: 'started' })
  for (const told of [{ type: 'serves' }, { type: 'stuck', sinceMs: 0 }, { type: 'serves' }] as const)
    for (const space of [3, 4]) eventHistory.recordSpaceEvent(groupId(space), told)
  await sleep(100)
  assert.deepEqual(types(eventHistory), ['started', 'serves', 'stuck', 'serves'])
})

stage('starts that fail say nothing, and do not hide when the server last ran', async ({ machine, open, sleep }) => {
  const first = open(1)
  first.record({ type: 'started' })
  await sleep(1_000)
  const diedMs = machine.world.clock.wallMs()
  machine.crash({ keepWrites: true, silent: false })
  for (const run of [2, 3]) {
    await sleep(10_000)
    machine.restart()
    const failing = open(run)
    failing.record({ type: 'back', server: 'S2' })
    await sleep(1_000)
    if (run === 2) await new Promise<void>((done) => failing.close(done))
    machine.crash({ keepWrites: true, silent: false })
  }
  machine.restart()
  const last = open(4)
  last.record({ type: 'started' })
  await sleep(100)
  assert.deepEqual(types(last), ['started', 'started'])
  const started = last.since().events.at(-1)
  assert.ok(started?.type === 'started' && started.wasStopped === false)
  assert.ok(Math.abs(diedMs - (started.aliveMs ?? 0)) <= 1_000)
})

stage('what is told while the file begins anew is saved as well', async ({ machine, sleep }) => {
  const { world } = machine
  const about = { by: 'S1', run: 'a.1', atMs: 1 }
  const events: HistoryEvent[] = [{ ...about, number: 1, type: 'started' }]
  let hasBegun = false
  const all = (): readonly HistoryEvent[] => {
    if (!hasBegun)
      world.endOfTurn(() => {
        const next: HistoryEvent = { ...about, number: 2, type: 'stopping' }
        events.push(next)
        file.add([next])
      })
    hasBegun = true
    return [...events]
  }
  const file = openEventsFile({ world, directory: 'data', all }, () => undefined)
  await sleep(1_000)
  assert.ok(hasBegun)
  await new Promise<void>((done) => file.close(done))
  const kept = await new Promise<StoredEvents>((done) => void openEventsFile({ world, directory: 'data', all }, done))
  assert.deepEqual(kept.events, events)
})

stage('damaged lines are left out, and the others stay', async ({ machine, open, sleep }) => {
  const first = open(1)
  first.record({ type: 'started' })
  for (const server of ['S2', 'S3', 'S4']) first.record({ type: 'back', server })
  await new Promise<void>((done) => first.close(done))
  const bytes = machine.disk.peek(FILE) as Uint8Array
  // Corrupt one letter of the server name in the second event.
  bytes[bytes.indexOf(utf8('S3')[1] as number, 128 + 150)] = 0x39
  await new Promise<void>((done) => machine.world.disk.replace(FILE, [bytes, utf8('half a li')], () => done()))
  const second = open(2)
  await sleep(100)
  assert.equal(types(second).length, 3)
})

stage('a connection that flaps pushes nothing else out, and the file has a bound', async ({ machine, open, sleep }) => {
  const eventHistory = open(1)
  eventHistory.record({ type: 'started' })
  eventHistory.recordSpaceEvent(groupId(1), { type: 'leads', term: term(1) })
  for (let i = 0; i < 9_000; i++) {
    eventHistory.record(i % 2 === 0 ? { type: 'away', server: 'S2', sinceMs: 0 } : { type: 'back', server: 'S2' })
    if (i % 100 === 0) await sleep(60)
  }
  await sleep(1_000)
  assert.deepEqual(types(eventHistory).slice(0, 2), ['started', 'leads'])
  assert.ok(types(eventHistory).length <= 2_000)
  assert.ok((machine.disk.peek(FILE)?.length ?? 0) <= 256 * 1024)
})

stage('a failed write is retried within a minute, and nothing is lost until then', async (it) => {
  const { machine, open, sleep } = it
  const eventHistory = open(1)
  await sleep(100)
  machine.disk.fault = () => 'disk-full'
  eventHistory.record({ type: 'started' })
  await sleep(5_000)
  machine.disk.fault = undefined
  eventHistory.record({ type: 'back', server: 'S2' })
  await sleep(70_000)
  machine.crash({ keepWrites: true, silent: false })
  machine.restart()
  const next = open(2)
  await sleep(100)
  assert.deepEqual(types(next), ['started', 'back'])
})

stage('a page that knows the mark of an answer is told only what is new', async ({ open, sleep }) => {
  const eventHistory = open(1)
  eventHistory.record({ type: 'started' })
  await sleep(100)
  const { mark } = eventHistory.since()
  assert.deepEqual(eventHistory.since(mark).events, [])
  eventHistory.record({ type: 'stopping' })
  await sleep(100)
  const told: readonly HistoryEvent[] = eventHistory.since(mark).events
  assert.deepEqual(
    told.map(({ type }) => type),
    ['stopping'],
  )
  assert.equal(eventHistory.since('other:1').events.length, 2)
})

stage('servers find out what the other lacks, and tell each event once', async ({ open, sleep }) => {
  const [one, other] = [open(1), open(2)]
  for (const eventHistory of [one, other]) eventHistory.record({ type: 'started' })
  await sleep(100)
  for (let i = 0; i < 2; i++) {
    other.merge(one.missing(other.summary()))
    one.merge(other.missing(one.summary()))
    other.merge(one.missing({ sinceMs: 0, runs: [] }))
  }
  const runsIn = (eventHistory: EventHistory): readonly string[] =>
    eventHistory
      .since()
      .events.map(({ run }) => run)
      .toSorted()
  for (const eventHistory of [one, other]) assert.deepEqual(runsIn(eventHistory), ['a.1', 'a.2'])
  assert.deepEqual(one.missing({ sinceMs: Number.MAX_SAFE_INTEGER, runs: [] }), [])
})

stage('a pause of the process is a stall of the available spaces that it serves', async ({ machine, open, sleep }) => {
  const eventHistory = open(1)
  eventHistory.record({ type: 'started' })
  for (const space of [3, 4, 5]) eventHistory.recordSpaceEvent(groupId(space), { type: 'serves' })
  eventHistory.recordSpaceEvent(groupId(5), { type: 'leaves' })
  for (const pauseMs of [500, 3_000]) {
    await sleep(2_000)
    const resume = machine.pause()
    await sleep(pauseMs)
    resume()
  }
  await sleep(2_000)
  assert.deepEqual(types(eventHistory), ['started', 'serves', 'leaves', 'stuck', 'serves'])
  const stuck = eventHistory.since().events.find((event) => event.type === 'stuck')
  assert.equal(stuck?.spaces, '3-4')
  assert.ok(Math.abs(stuck.atMs - stuck.sinceMs - 3_000) < 250)
})

stage('heartbeats resume soon after a write error', async ({ machine, open, sleep }) => {
  machine.disk.capacityBytes = 0
  open(1).record({ type: 'started' })
  await sleep(500)
  machine.disk.capacityBytes = Number.POSITIVE_INFINITY
  await sleep(2_000)
  assert.match(text(machine.disk.peek(FILE) ?? utf8('')), /"hasStopped":false/)
})

stage(
  'frequent pauses do not flood the history, but a long one is still recorded',
  async ({ machine, open, sleep }) => {
    const eventHistory = open(1)
    eventHistory.record({ type: 'started' })
    eventHistory.recordSpaceEvent(groupId(3), { type: 'serves' })
    for (const pauseMs of [...Array.from({ length: 100 }, () => 2_000), 10_000]) {
      const resume = machine.pause()
      await sleep(pauseMs)
      resume()
      await sleep(500)
    }
    assert.equal(types(eventHistory).filter((type) => type === 'stuck').length, 11)
  },
)
