/** A simulated process: successive incarnations on one disk, each with its own `World`. */
import { crc32, invariant, type InvariantViolation } from '../../platform/base/index.ts'
import type { Clock, LogFields, LogLevel, ProbeName, World, Origin } from '../../platform/world/index.ts'
import { createClockState, createSimClock, type SimClockState } from './clock.ts'
import { createSimDisk, type DiskProfile, type SimDisk } from './disk.ts'
import { drawsOf, type Seed } from './keyed-random.ts'
import { fakeHashes, HASH_MS } from './fake-hashes.ts'
import { createHost, type SimCore, type SimHost } from './host.ts'
import type { SimNetwork } from './network.ts'
import type { RunObserver } from './run-observer.ts'
import { createSimCpu, type SimCpu } from './cpu.ts'
import { fakeHmac } from './fake-hmac.ts'
import { simulatedStorage } from './store.ts'
import type { Traced, TraceKind } from './trace.ts'

/** A record of a process that crashed by itself, on a failed assertion or an uncaught exception. */
export type Finding = {
  readonly process: string
  readonly atMs: number
  readonly violation: InvariantViolation
  /** True if an injected fault had failed or corrupted the process's disk in the incarnation that crashed. */
  readonly hadDiskFailure: boolean
}

export type ProcessOptions = {
  /**
   * True if the process's code never awaits. Then time need not stop for continuations, which makes `runAsync` faster.
   * False by default.
   */
  readonly callbacksOnly?: boolean
  /** What the servers that this process dials take it for. Default: `owner`, which needs no key. */
  readonly origin?: Origin
  /** Wraps each turn of the process, and receives the current incarnation's `World`. */
  readonly within?: (world: World, turn: () => void) => void
  /** Called after the process has crashed on a failed assertion or an uncaught exception. */
  readonly onFail?: (finding: Finding) => void
}

/** How a simulated process crashes. */
export type CrashOptions = {
  /** If true, the machine goes down too, so peers notice only by timeout. By default one crash in five is silent. */
  readonly silent?: boolean
  /**
   * If true, only the process ends (SIGKILL), and the operating system keeps every write. If false or left out, the
   * machine loses power.
   */
  readonly keepWrites?: boolean
}

/** A simulated process, with its own disk and clock. */
export interface SimProcess {
  readonly name: string
  readonly running: boolean
  /** The `World` of the current incarnation, or of the last one while the process is down. */
  readonly world: World
  readonly disk: SimDisk
  readonly clock: SimClockState
  readonly cpu: Pick<SimCpu, 'model' | 'usage' | 'busyAtMs' | 'isMachineFull'>
  /**
   * Pauses the process like SIGSTOP, until the returned function is called or it crashes. Peers stay connected, and
   * their data is buffered.
   */
  pause(): () => void
  readonly paused: boolean
  /**
   * Simulates a slow CPU: each event-loop turn takes `turnMs` until the returned function is called, even across
   * restarts.
   */
  slow(turnMs: number): () => void
  /** The numbers of pending timers, open connections and open files. */
  held(): { readonly timers: number; readonly connections: number; readonly files: number }
  /** Kills the process between two event-loop turns. Does nothing while it is down. */
  crash(options?: CrashOptions): void
  /** Starts a new incarnation on the same disk. The process must be down. */
  restart(): World
}

/** Listeners for the crashes, coverage probes and logs of simulated processes. */
export type ProcessListeners = {
  /** Called at once when a process crashes on a failed assertion or an uncaught exception. */
  readonly onFinding?: (finding: Finding) => void
  /** Called each time a process's code reaches a coverage probe. */
  readonly onProbe?: (name: ProbeName) => void
  /** Receives the processes' log events. If omitted, logging is disabled. */
  readonly onLog?: (
    process: string,
    atMs: number,
    level: LogLevel,
    event: string,
    fields: LogFields | undefined,
  ) => void
}

/** The parts of a simulation that all its processes share. */
export type ProcessEnvironment = ProcessListeners & {
  readonly core: SimCore
  readonly seed: Seed
  readonly disk: DiskProfile
  readonly network: SimNetwork
  readonly findings: Finding[]
  readonly onlooker: RunObserver | undefined
  readonly wrapClock?: WrapClock
  /** Adds an event to the simulation's trace, attributed to the scenario instead of a process. */
  readonly note: (kind: TraceKind, subject: number, amount: number) => void
}

/** Replaces the clock of a process's incarnation. */
export type WrapClock = (clock: Clock, incarnation: { readonly alive: boolean }) => Clock

const SILENT_ODDS = 5

export function createSimProcess(
  around: ProcessEnvironment,
  traced: Traced,
  { callbacksOnly = false, origin = 'owner', onFail, within }: ProcessOptions,
): SimProcess {
  const { core, seed, network, onlooker, note } = around
  const { scheduler } = core
  const { name } = traced
  const disk = createSimDisk(core, seed, traced, around.disk)
  const clock = createClockState(core)
  const pace = createSimCpu(scheduler)
  const chance = drawsOf(seed, 'process', name)
  const random = drawsOf(seed, 'random', name)
  let items = 0
  let crashes = 0
  let host: SimHost
  let world: World

  function end(silent: boolean, keepWrites: boolean): void {
    host.die()
    onlooker?.dies(name)
    pace.clear()
    network.leave(name, silent)
    disk.leave(keepWrites)
  }

  function begin(): World {
    const failed = (violation: InvariantViolation): void => {
      const finding = {
        process: name,
        atMs: scheduler.nowMs,
        violation,
        hadDiskFailure: disk.hasFailed || disk.isDamaged,
      }
      around.findings.push(finding)
      note('fail', traced.id, 0)
      end(false, true)
      around.onFinding?.(finding)
      onFail?.(finding)
    }
    host = createHost(core, traced, pace, {
      callbacksOnly,
      origin,
      onFail: failed,
      within: within && ((turn) => within(incarnation, turn)),
    })
    const { endOfTurn, fail } = host
    const { onLog, onProbe } = around
    const ownClock = createSimClock(core, host, clock)
    const incarnation: World = {
      clock: around.wrapClock?.(ownClock, host) ?? ownClock,
      network: network.join(host),
      disk: disk.join(host),
      random: {
        fraction: () => random.fraction(items++),
        bytes(count) {
          const bytes = new Uint8Array(count)
          for (let i = 0; i < count; i++) bytes[i] = random.word(items++)
          return bytes
        },
      },
      passwords: fakeHashes((done) => void incarnation.clock.setTimer(HASH_MS, done)),
      diagnostics: {
        enabled: () => onLog !== undefined,
        log: (level, event, fields) => onLog?.(name, scheduler.nowMs, level, event, fields),
      },
      endOfTurn,
      checksum: crc32,
      authenticate: fakeHmac,
      ...simulatedStorage(() => incarnation),
      diskSpace: () => ({
        freeBytes: Math.max(0, disk.capacityBytes - disk.usedBytes),
        sizeBytes: disk.capacityBytes,
      }),
      normalizeStack,
      ...(onProbe && { probe: onProbe }),
      fail,
    }
    world = onlooker?.lives(name, incarnation) ?? incarnation
    return world
  }
  begin()

  return {
    name,
    get running() {
      return host.alive
    },
    get world() {
      return world
    },
    disk,
    clock,
    cpu: pace,
    pause() {
      if (!host.alive) return () => {}
      note('fault', traced.id, 4)
      return pace.pause()
    },
    get paused() {
      return pace.isPaused()
    },
    slow: (turnMs) => pace.slow(turnMs),
    held: () => ({ timers: clock.timers(), connections: network.connections(name), files: disk.openFiles }),
    crash({ silent, keepWrites = false } = {}) {
      if (!host.alive) return
      const isSilent = silent ?? chance.integer(crashes, SILENT_ODDS) === 0
      crashes++
      note('crash', traced.id, (isSilent ? 1 : 0) + (keepWrites ? 2 : 0))
      end(isSilent, keepWrites)
    },
    restart() {
      invariant(!host.alive, 'restart-after-crash', name)
      note('restart', traced.id, 0)
      return begin()
    },
  }
}

/** Keeps the message and the throwing function. Paths depend on the machine, and async frames on the JIT. */
function normalizeStack(stack: string): string {
  const [message = '', frame = ''] = stack.split('\n    at ')
  const [, name = '<anonymous>'] = /([\w$]+) [([]/.exec(frame) ?? []
  return `${message}\n    at ${name}`
}
