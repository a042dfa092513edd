/** The stored uptime through restarts, elections, wrong clocks and failed writes, over a log in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../lab/index.ts'
import { term } from '../base/index.ts'
import { revisionOlderThan, sampleRevision } from './revision-ages.ts'
import { createStoredUptime, type StoredUptime, type TimerChange } from './stored-uptime.ts'
import type { UptimeTimers } from './uptime.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

function openGroup() {
  const simulation = createSimulation({ seed: 1 })
  const { clock, random } = simulation.process('S1').world
  const records = new Map<string, TimerChange>()
  const log = { isWritable: true, entries: 0, uptimeMs: 0, appliedAtMs: 0 }
  let leader: StoredUptime | undefined
  let terms = 0

  const startServer = (): StoredUptime => {
    const startedMs = simulation.nowMs
    const monotonicMs = (): number => simulation.nowMs - startedMs
    const wallMs = (): number => assert.fail('the uptime reads the wall clock')
    return createStoredUptime(
      { ...clock, monotonicMs, wallMs },
      {
        read: () => ({
          uptimeMs: log.uptimeMs,
          changes: [...records.values()],
          knownForMs: simulation.nowMs - Math.max(startedMs, log.appliedAtMs),
        }),
        append({ uptimeMs, changes }, _term, done) {
          if (!log.isWritable) return done(false)
          Object.assign(log, { uptimeMs, entries: log.entries + 1, appliedAtMs: simulation.nowMs })
          for (const change of changes) records.set(`${change.task}/${change.key}`, change)
          return done(true)
        },
      },
    )
  }
  const depose = (): void => leader?.turn(undefined)
  const elect = (server: StoredUptime = startServer()): UptimeTimers => {
    depose()
    leader = server
    server.turn(term(++terms))
    return server.timers('task') ?? assert.fail('the leader has no timers')
  }
  const pass = (ms: number): void => {
    clock.setTimer(ms, () => undefined)
    simulation.run({ untilMs: simulation.nowMs + ms })
  }
  return { log, random, startServer, depose, elect, pass }
}

test('a timer counts nine tenths of each run, and no downtime', () => {
  const { random, depose, elect, pass } = openGroup()
  elect().start('week', 168 * HOUR_MS)
  let ranMs = 0
  for (let run = 0; run < 100; run++) {
    const runMs = MINUTE_MS * 100 ** random.fraction()
    pass(runMs)
    ranMs += runMs
    depose()
    pass(HOUR_MS)
    const ageMs = elect().ageMs('week') ?? 0
    assert.ok(ageMs <= ranMs && ageMs >= 0.9 * ranMs, `${ageMs} of ${ranMs} ms after run ${run}`)
  }
})

test('a failover loses no time, and an outage counts as one checkpoint interval', () => {
  const { startServer, depose, elect, pass } = openGroup()
  const [first, second] = [startServer(), startServer()]
  elect(first).start('hour', HOUR_MS)
  pass(20 * MINUTE_MS)
  assert.equal(second.timers('task'), undefined)
  assert.equal(Math.round((elect(second).ageMs('hour') ?? 0) / 1_000), 20 * 60)
  pass(5_500)
  depose()
  pass(5 * HOUR_MS)
  assert.equal(Math.round((elect(first).ageMs('hour') ?? 0) / MINUTE_MS), 26)
})

test('nothing is written once no timer runs, and six entries an hour for a long one', () => {
  const { log, elect, pass } = openGroup()
  const entriesIn = (ms: number): number => {
    log.entries = 0
    pass(ms)
    return log.entries
  }
  const timers = elect()
  assert.equal(entriesIn(24 * HOUR_MS), 0)
  timers.start('day', 24 * HOUR_MS)
  timers.save('scan', 'cursor')
  assert.equal(entriesIn(HOUR_MS), 6)
  pass(24 * HOUR_MS)
  assert.equal(entriesIn(24 * HOUR_MS), 0)
  const next = elect()
  assert.ok(next.wait('day', 24 * HOUR_MS) >= 24 * HOUR_MS)
  assert.equal(next.note('scan'), 'cursor')
  assert.equal(entriesIn(24 * HOUR_MS), 0)
})

test('changes are stored after a failed write, however many there are', () => {
  const { log, elect, pass } = openGroup()
  const timers = elect()
  timers.start('stopped', Infinity)
  pass(MINUTE_MS)
  log.isWritable = false
  timers.stop('stopped')
  const keys = Array.from({ length: 2_500 }, (_, at) => String(at))
  for (const key of keys) timers.start(key, HOUR_MS)
  pass(MINUTE_MS)
  log.isWritable = true
  pass(MINUTE_MS)
  assert.deepEqual(elect().keys().toSorted(), keys.toSorted())
})

test('a new leader has the timers of the last one, whichever calls have changed them', () => {
  const { random, elect, pass } = openGroup()
  const draw = (below: number): number => Math.floor(random.fraction() * below)
  const contentsOf = (timers: UptimeTimers) =>
    timers
      .keys()
      .toSorted()
      .map((key) => [key, timers.note(key)])
  const changes: Record<Exclude<keyof UptimeTimers, 'keys' | 'ageMs' | 'note'>, (timers: UptimeTimers) => unknown> = {
    start: (timers) => timers.start(`${draw(6)}`, HOUR_MS),
    wait: (timers) => timers.wait(`${draw(6)}`, HOUR_MS),
    save: (timers) => timers.save(`${draw(6)}`, `${draw(3)}`),
    stop: (timers) => timers.stop(`${draw(6)}`),
    keepOnly: (timers) => timers.keepOnly(timers.keys().filter(() => draw(3) > 0)),
  }
  const calls = Object.values(changes)
  let timers = elect()
  for (let tenure = 0; tenure < 200; tenure++) {
    for (let count = draw(4); count >= 0; count--) calls[draw(calls.length)]?.(timers)
    pass(MINUTE_MS)
    const before = contentsOf(timers)
    timers = elect()
    assert.deepEqual(contentsOf(timers), before, `tenure ${tenure}`)
  }
})

test('samples date revisions across restarts, never too early, and stay few', () => {
  const { elect, pass } = openGroup()
  for (let minute = 1; minute <= 300; minute++) {
    const samples = elect()
    sampleRevision(samples, minute, { everyMs: 6 * MINUTE_MS, maxAgeMs: HOUR_MS })
    const old = revisionOlderThan(samples, HOUR_MS)
    assert.ok(old <= Math.max(0, minute - 60) && old >= minute - 75, `revision ${old} in minute ${minute}`)
    assert.ok(samples.keys().length <= 12)
    pass(MINUTE_MS)
  }
})
