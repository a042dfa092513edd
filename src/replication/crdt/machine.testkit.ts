/**
 * Lightweight in-memory harness for real CRDT replicas and engines, fast enough for thousands of histories. It fakes
 * the clock, ordered connections that can be partitioned, and disks that can crash, be lost or roll back.
 */
import assert from 'node:assert/strict'
import type { GroupId, LogIndex, MemberId, Result } from '../../platform/base/index.ts'
import { EMPTY, err, failure, groupId, logIndex, memberId, ok, term } from '../../platform/base/index.ts'
import { openMemoryEngine, type Engine } from '../../storage/engine/index.ts'
import type { LogEntry, RecoveredGroup, WriteAheadLog } from '../../storage/wal/index.ts'
import type { CrdtMessage } from '../../protocol/wire/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import { openCrdtReplica } from './replica.ts'
import { noStrain, strained, type Strain } from './strained-engine.testkit.ts'
import type { CrdtReplica, CrdtReplicaOptions } from './types.ts'

const GROUP: GroupId = groupId(9)
export const OPTIONS: Omit<CrdtReplicaOptions, 'keepEntries'> = {
  group: GROUP,
  interval: { start: new Uint8Array([16, 0, 9]), end: new Uint8Array([16, 0, 10]) },
}

type Base = { readonly index: LogIndex }
/** Durable state. Its contents are replaced, never mutated, so an image of it stays valid. */
type Disk = { base: Base | undefined; entries: readonly LogEntry[]; files: ReadonlyMap<string, Uint8Array> }

export type Machine = {
  readonly id: MemberId
  readonly disk: Disk
  copy: CrdtReplica | undefined
  engine: Engine | undefined
  life: number
  /** Number of full-state merges. */
  fullSyncs: number
  /** A peer missing from this machine's catalogue. */
  unlisted: MemberId | undefined
  strain: Strain
  /** The replica's pending timers. */
  readonly timers: Set<Timer>
  /** Arguments of its replicas' `onStall` calls. */
  readonly stalls: (number | undefined)[]
  /** Events logged as warnings or errors. */
  readonly complaints: string[]
}

export type Sent = { readonly from: MemberId; readonly to: MemberId; readonly message: CrdtMessage }

export interface Machines {
  readonly all: readonly Machine[]
  readonly nowMs: number
  /** A clock for a client process. Its timers fire only while `isAlive`. */
  clock(isAlive: () => boolean): World['clock']
  readonly random: World['random']
  /** Maximum entries per log read. Small, so that most reads are partial. */
  entriesAtOnce: number
  /** Added to the duration of each log read. */
  readMs: number
  /** Called for each message sent. */
  onSent: (sent: Sent) => void
  /** Called after each step of any machine. */
  onTurn: () => void
  /** Runs all tasks due within `forMs`. */
  run(forMs: number): void
  /** Runs the next task. If none is due by `endMs`, advances to that time and returns false. */
  step(endMs: number): boolean
  cut(a: number, b: number): void
  heal(a: number, b: number): void
  /** Marks the connection's send buffer as full or not. Clearing it calls `onDrain` on both ends. */
  fill(a: number, b: number, isFull: boolean): void
  /** Sets the latency between two machines (default 1 ms). */
  slow(a: number, b: number, ms: number): void
  /** Crashes and restarts a machine; `disk` may alter its disk first. */
  restart(place: number, disk?: (disk: Disk) => Partial<Disk>): void
  /** Replaces the replica with an empty one on the same machine, without notifying peers. */
  renew(place: number): void
}

type Task = { readonly atMs: number; readonly order: number; readonly run: () => void }

/** Asserts that an idle replica holds no engine resources and has no pending timers. */
export function assertIdle({ id, strain, timers }: Machine): void {
  assert.deepEqual([...strain.open.values()], [], `what copy ${id} holds open`)
  assert.equal(timers.size, 0, `the timers of copy ${id}`)
}

/** Wraps a clock to track its pending timers in `timers`. */
export function trackTimers(clock: World['clock'], timers: Set<Timer>): World['clock'] {
  return {
    ...clock,
    setTimer(delayMs, callback) {
      const timer = clock.setTimer(delayMs, () => timers.delete(timer) && callback())
      timers.add(timer)
      return { cancel: () => void (timers.delete(timer) && timer.cancel()) }
    },
  }
}

/** `onEntry` is called before each log entry is written. */
export function createMachines(
  count: number,
  keepEntries: number,
  random: () => number,
  onEntry: (machine: Machine, entry: LogEntry) => void,
): Machines {
  let nowMs = 0
  let order = 0
  let tasks: Task[] = []
  const cuts = new Set<string>()
  const full = new Set<string>()
  const delays = new Map<string, number>()
  const linkOf = (a: MemberId, b: MemberId): string => (a < b ? `${a} ${b}` : `${b} ${a}`)
  const later = (delayMs: number, run: () => void): Task => {
    const task = { atMs: nowMs + delayMs, order: order++, run }
    tasks.push(task)
    return task
  }

  const clockOf = (set: (delayMs: number, run: () => void) => Task): World['clock'] => ({
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer(delayMs, callback) {
      const task = set(delayMs, callback)
      return { cancel: () => void (tasks = tasks.filter((one) => one !== task)) }
    },
  })
  const chance: World['random'] = {
    fraction: random,
    bytes: (size) => Uint8Array.from({ length: size }, () => Math.floor(random() * 256)),
  }

  const worldOf = (machine: Machine): World => {
    const { life } = machine
    const inLife = (delayMs: number, run: () => void): Task => later(delayMs, () => life === machine.life && run())
    const { disk } = machine
    const world: Pick<World, 'clock' | 'random' | 'endOfTurn' | 'diagnostics' | 'checksum' | 'disk'> = {
      clock: clockOf(inLife),
      random: chance,
      endOfTurn: (callback) => void inLife(0, callback),
      diagnostics: {
        enabled: () => false,
        log(level, event) {
          if (event === 'copy-compared') machine.fullSyncs++
          if (level === 'warn' || level === 'error') machine.complaints.push(event)
        },
      },
      checksum: () => 0,
      disk: {
        makeDirectory: (_path: string, done: (result: Result<void>) => void) => done(ok()),
        syncDirectory: (_path: string, done: (result: Result<void>) => void) => done(ok()),
        readWhole(path: string, _limit: number, done: (result: Result<Uint8Array>) => void) {
          const file = disk.files.get(path)
          done(file === undefined ? err(failure('not-found', path)) : ok(file))
        },
        replace(path: string, parts: readonly Uint8Array[], done: (result: Result<void>) => void) {
          const bytes = new Uint8Array(Buffer.concat(parts))
          inLife(2 * random(), () => {
            disk.files = new Map([...disk.files, [path, bytes]])
            done(ok())
          })
        },
      } as unknown as World['disk'],
    }
    return world as World
  }

  const logOf = (machine: Machine, world: World): WriteAheadLog => {
    const { disk } = machine
    return {
      append(writes: readonly { readonly base?: Base; readonly entries?: readonly LogEntry[] }[], done: () => void) {
        for (const { entries = [] } of writes) for (const entry of entries) onEntry(machine, entry)
        world.clock.setTimer(random(), () => {
          for (const { base, entries = [] } of writes) {
            if (base !== undefined) [disk.base, disk.entries] = [base, []]
            disk.entries = [...disk.entries, ...entries]
          }
          done()
        })
      },
      read(_group, from, through, maxBytes, done) {
        assert.ok(from <= through, 'the log is asked for no entry')
        world.clock.setTimer(machines.readMs + random(), () => {
          const first = disk.base?.index ?? 0
          if (from <= first) return done(err(failure('compacted', `${from}`)))
          const found = disk.entries.filter(({ index }) => index >= from && index <= through)
          return done(ok(found.slice(0, 1 + Math.floor(random() * Math.min(machines.entriesAtOnce, maxBytes)))))
        })
      },
      sizeBytes: () => 0,
      budgetBytes: () => Number.POSITIVE_INFINITY,
      compact(_group, base) {
        disk.base = base
        disk.entries = disk.entries.filter(({ index }) => index > base.index)
      },
    } as Partial<WriteAheadLog> as WriteAheadLog
  }

  const recovered = ({ base, entries }: Disk): RecoveredGroup | undefined =>
    base && {
      group: GROUP,
      base: { index: base.index, term: term(1), config: EMPTY },
      hardState: { term: term(0), vote: undefined, commit: logIndex(0) },
      lastIndex: entries.at(-1)?.index ?? base.index,
      termRuns: [],
      configEntries: [],
    }

  const send = (from: Machine, to: MemberId, message: CrdtMessage): 'sent' | 'full' | 'down' => {
    if (cuts.has(linkOf(from.id, to))) return 'down'
    if (full.has(linkOf(from.id, to))) return 'full'
    const target = all.find(({ id }) => id === to) as Machine
    machines.onSent({ from: from.id, to, message })
    const lives = [from.life, target.life]
    later(delays.get(linkOf(from.id, to)) ?? 1, () => {
      const isUp = !cuts.has(linkOf(from.id, to)) && lives[0] === from.life && lives[1] === target.life
      if (isUp) target.copy?.onMessage(from.id, message)
    })
    return 'sent'
  }

  const start = (machine: Machine): void => {
    const world = worldOf(machine)
    const limits = { checkpointBytes: 1e9, checkpointDelayMs: 50, maxOverlayBytes: 1e9 }
    const onDurable = (): void => machine.copy?.onEngineDurable()
    openMemoryEngine(world, { directory: 'engine', ...limits, onPressure() {}, onDurable }, (engine) => {
      if (!engine.ok) throw new Error(engine.error.message)
      machine.engine = engine.value
      machine.strain = noStrain()
      machine.timers.clear()
      const environment = {
        world: { ...world, clock: trackTimers(world.clock, machine.timers) },
        engine: strained(engine.value, machine.strain),
        log: logOf(machine, world),
        recovered: recovered(machine.disk),
        peers: () => all.flatMap(({ id }) => (id === machine.id || id === machine.unlisted ? [] : [id])),
        send: (to: MemberId, message: CrdtMessage) => send(machine, to, message),
        onStall: (sinceMs: number | undefined) => void machine.stalls.push(sinceMs),
      }
      openCrdtReplica({ ...OPTIONS, keepEntries }, environment, (copy) => (machine.copy = copy))
    })
  }

  const tellLink = (a: Machine, b: Machine, event: 'onUp' | 'onDown' | 'onDrain'): void => {
    a.copy?.[event](b.id)
    b.copy?.[event](a.id)
  }
  const at = (place: number): Machine => all[place % count] as Machine

  const all: readonly Machine[] = Array.from({ length: count }, (_, place) => ({
    id: memberId(BigInt(place + 1)),
    disk: { base: undefined, entries: [], files: new Map() },
    copy: undefined,
    engine: undefined,
    life: 0,
    fullSyncs: 0,
    unlisted: undefined,
    strain: noStrain(),
    stalls: [],
    timers: new Set(),
    complaints: [],
  }))

  const machines: Machines = {
    all,
    random: chance,
    clock: (isAlive) => clockOf((delayMs, run) => later(delayMs, () => isAlive() && run())),
    entriesAtOnce: 3,
    readMs: 0,
    onSent() {},
    onTurn() {},
    get nowMs() {
      return nowMs
    },
    run(forMs) {
      const endMs = nowMs + forMs
      while (machines.step(endMs));
    },
    step(endMs) {
      const next = tasks.reduce<Task | undefined>(
        (first, task) =>
          first === undefined || task.atMs < first.atMs || (task.atMs === first.atMs && task.order < first.order)
            ? task
            : first,
        undefined,
      )
      if (next === undefined || next.atMs > endMs) {
        nowMs = endMs
        return false
      }
      tasks = tasks.filter((task) => task !== next)
      nowMs = Math.max(nowMs, next.atMs)
      next.run()
      machines.onTurn()
      return true
    },
    cut(a, b) {
      if (a % count === b % count || cuts.has(linkOf(at(a).id, at(b).id))) return
      cuts.add(linkOf(at(a).id, at(b).id))
      tellLink(at(a), at(b), 'onDown')
    },
    heal(a, b) {
      if (cuts.delete(linkOf(at(a).id, at(b).id))) tellLink(at(a), at(b), 'onUp')
    },
    fill(a, b, isFull) {
      const link = linkOf(at(a).id, at(b).id)
      if (isFull) full.add(link)
      else if (full.delete(link)) tellLink(at(a), at(b), 'onDrain')
    },
    slow: (a, b, ms) => void delays.set(linkOf(at(a).id, at(b).id), ms),
    renew(place) {
      const machine = at(place)
      machine.life++
      machine.copy = undefined
      Object.assign(machine.disk, { base: undefined, entries: [], files: new Map() })
      start(machine)
    },
    restart(place, change = () => ({})) {
      const machine = at(place)
      machine.life++
      machine.copy = undefined
      const others = all.filter((other) => other !== machine && !cuts.has(linkOf(other.id, machine.id)))
      for (const other of others) other.copy?.onDown(machine.id)
      Object.assign(machine.disk, change(machine.disk))
      start(machine)
      for (const other of others) other.copy?.onUp(machine.id)
    },
  }
  for (const machine of all) start(machine)
  return machines
}
