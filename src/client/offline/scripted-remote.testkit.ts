/** An offline client whose transport the test scripts. */
import assert from 'node:assert/strict'
import { crc32, utf8 } from '../../platform/base/index.ts'
import { createMachines, trackTimers } from '../../replication/crdt/machine.testkit.ts'
import { drawsOf } from '../../replication/crdt/random.testkit.ts'
import type { Timer } from '../../platform/world/index.ts'
import { openOfflineClient, type OfflineClient } from './device.ts'
import { createTestStore } from './device.testkit.ts'
import { watched } from './invariants.testkit.ts'
import { keyOf } from './keys.ts'
import type { EntryKey, PullUpdate, PushResponse, PushRequest, Remote, Store, OfflineEnvironment } from './types.ts'

export const TITLE: EntryKey = keyOf('REGISTER', 'title')
export const LIKES: EntryKey = keyOf('COUNTER', 'likes')
const HELLO = { life: '1', server: '7', door: '9', cells: [], seen: [], reset: false, whole: true }

export type Stage = {
  readonly device: OfflineClient
  readonly sent: PushRequest[]
  hear(news: Partial<PullUpdate>): void
  /** Closes the pull stream. */
  cut(): void
  answer(answer: PushResponse): void
  run(forMs: number): void
  /** Signals a network change. */
  changeNetwork(): void
  /** Counts of pulls, change notifications and cancelled pushes. */
  readonly counts: { pulls: number; changes: number; ended: number }
  /** The requests of the open pull streams. */
  readonly streams: ReadonlySet<Parameters<Remote['pull']>[0]>
  /** The number of the client's pending timers. */
  timers(): number
  /** Suspends the program for this long, so its timers fire late. */
  standStill(forMs: number): void
  /** Runs until the condition holds, and returns how long that took. */
  until(isSo: () => boolean): number
}

/** `isOnline`: deliver a first pull message at once. */
export function play(store: Store = createTestStore(), isOnline = true, keep: readonly string[] = ['']): Stage {
  // Vary the seed, or a later session on this store would generate the same client id.
  let seed = 1
  store.load((records) => (seed += crc32(utf8(records?.get('identity') ?? ''))))
  const machines = createMachines(0, 0, drawsOf(seed), () => undefined)
  const sent: PushRequest[] = []
  let heard = (_news: PullUpdate): void => undefined
  let end = (_why: string): void => undefined
  let done = (_answer: PushResponse): void => undefined
  let isSending = false
  let device: OfflineClient | undefined
  let changeNetwork = (): void => undefined
  const counts = { pulls: 0, changes: 0, ended: 0 }
  const streams = new Set<Parameters<Remote['pull']>[0]>()
  const remote: Remote = {
    pull(ask, hear, ended) {
      counts.pulls++
      assert.equal(streams.size, 0, 'a device has two streams')
      streams.add(ask)
      heard = hear
      end = (why) => void (streams.delete(ask) && ended(why))
      return () => void streams.delete(ask)
    },
    push(request, answered) {
      assert.ok(!isSending, 'a device has two requests')
      const counted = [request.number, request.attempt, ...request.writes.flatMap(({ own }) => own)]
      assert.ok(
        counted.every((one) => Number.isSafeInteger(one) && one >= 0),
        `a request has ${counted.join()}`,
      )
      isSending = true
      sent.push(request)
      done = (answer) => {
        isSending = false
        answered(answer)
      }
      return () => {
        isSending = false
        counts.ended++
      }
    },
  }
  const watchNetwork = (changed: () => void): (() => void) => {
    changeNetwork = changed
    return () => void (changeNetwork = () => undefined)
  }
  const timers = new Set<Timer>()
  let stillMs = 0
  const clock = {
    ...trackTimers(
      machines.clock(() => true),
      timers,
    ),
    monotonicMs: () => machines.nowMs + stillMs,
  }
  const watch = watched(store, () => device)
  const changed = (): void => {
    counts.changes++
    watch.changed()
  }
  const checked = (act: () => void): void => {
    watch.check()
    act()
    watch.check()
  }
  const environment: OfflineEnvironment = { clock, random: machines.random, store: watch.store, remote, watchNetwork }
  openOfflineClient(environment, { person: 'ann', keep, changed }, (opened) => {
    assert.ok(typeof opened !== 'string')
    device = opened
  })
  assert.ok(device)
  const hear: Stage['hear'] = (news) => checked(() => heard({ ...HELLO, ...news }))
  if (isOnline) hear({})
  return {
    device,
    sent,
    hear,
    cut: () => checked(() => end('cut off')),
    answer: (answer) => checked(() => done(answer)),
    run: (forMs) => checked(() => machines.run(forMs)),
    streams,
    timers: () => timers.size,
    standStill: (forMs) => void (stillMs += forMs),
    until(isSo) {
      const sinceMs = machines.nowMs
      while (!isSo()) {
        assert.ok(machines.nowMs < sinceMs + 1_000_000, 'it never happens')
        machines.run(10)
      }
      watch.check()
      return machines.nowMs - sinceMs
    },
    changeNetwork: () => changeNetwork(),
    counts,
  }
}

export const put = ({ device }: Stage, value: string): number =>
  device.write({ cell: TITLE, kind: 'put', value }, () => undefined)
export const add = ({ device }: Stage, amount: bigint): number =>
  device.write({ cell: LIKES, kind: 'add', amount }, () => undefined)
export const refusals = ({ device }: Stage): readonly string[] =>
  Array.from(device.state.rejected.values(), ({ write, why }) => `${write.kind} ${write.value} ${why}`)
export const shown = ({ device }: Stage): readonly string[] =>
  device.visibleEntry(TITLE).values.map(({ value }) => value)
