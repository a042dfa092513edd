/**
 * Fires a queue's stored schedules while a client consumes it. It reads the front of the timetable, sleeps until
 * that is due, and watches for earlier entries. So it makes no call between ticks, however many schedules there are.
 */
import { messageOf, SkeinError } from '../../../platform/base/index.ts'
import type { Timer } from '../../../platform/world/index.ts'
import { createErrorReporter, type ErrorReporter } from '../../base/background-errors.ts'
import { isTransient } from '../../base/wait-scope.ts'
import { readDueKey, timeText } from '../key-layout.ts'
import { backoffMs, hasCode, pause } from '../session.ts'
import { fire } from './fire.ts'
import { setTickTimer } from './tick-timer.ts'
import type { ScheduleHost } from './stored.ts'

/** Fires the schedules while it has a consumer: a worker, or the session of a client's `take` calls. */
export type Scheduler = {
  /** Does nothing if the consumer has joined before. */
  join(consumer: object, onError?: (error: unknown) => void): void
  leave(consumer: object): void
}

/** The range of the timetable's keys, which begin with a zero-padded time. */
const FIRST = timeText(0)
const END = '1'
/** Other keys in that range are an application's. */
const ENTRY = /^\d{15}-./s
/** The schedules that are fired at once. */
const PAGE = 32
/** A client that has lost a race waits up to this long before it fires, so that as a rule only one client does. */
const MAX_LAG_MS = 500
const RETRY_MS = { transient: 1_000, permanent: 10_000 } as const
/** A worker's role need not cover the schedules. It asks again this often, in case the role has changed. */
const DENIED_RETRY_MS = 60_000

/** Creates the scheduler that a client's consumers of one queue share. */
export function createScheduler(host: ScheduleHost, closed: AbortSignal): Scheduler {
  const { world, records } = host
  const reporters = new Map<object, ErrorReporter>()
  const report = (error: unknown): void => reporters.forEach((reporter) => reporter.report(error))
  let stop = (): void => undefined
  const start = (): void => {
    const stopping = new AbortController()
    const unsubscribe = world.signals.on(closed, () => stopping.abort())
    stop = () => {
      unsubscribe()
      stopping.abort()
    }
    if (!closed.aborted) void run(host, report, stopping.signal)
  }
  return {
    join(consumer, onError) {
      if (reporters.has(consumer)) return
      reporters.set(consumer, createErrorReporter(world, `a worker of the queue ${records.name}`, onError))
      if (reporters.size === 1) start()
    },
    leave(consumer) {
      if (reporters.delete(consumer) && reporters.size === 0) stop()
    },
  }
}

async function run(host: ScheduleHost, report: ErrorReporter['report'], stopping: AbortSignal): Promise<void> {
  const { world } = host
  for (let failures = 0; !stopping.aborted; failures++) {
    const follower = new TimetableFollower(host, report)
    const unsubscribe = world.signals.on(stopping, () => follower.close())
    // An outage is not reported here: the worker's claims meet it too.
    const error = await follower.follow().catch((thrown: unknown) => thrown)
    unsubscribe()
    follower.close()
    if (stopping.aborted) return
    if (follower.hasRead) failures = 0
    await pause(world, hasCode(error, 'permission-denied') ? DENIED_RETRY_MS : backoffMs(world, failures), stopping)
  }
}

/** Follows the timetable for the life of one watch. */
class TimetableFollower {
  hasRead = false
  readonly #host: ScheduleHost
  readonly #report: ErrorReporter['report']
  readonly #closing = new AbortController()
  /**
   * No entry that is left to fire sorts before this key. Undefined if there is none. Its time is that of the next
   * read.
   */
  #from: string | undefined = FIRST
  #wake = (): void => undefined
  #lagMs = 0
  #retryTimer: Timer | undefined

  constructor(host: ScheduleHost, report: ErrorReporter['report']) {
    this.#host = host
    this.#report = report
  }

  /** Settles when it is closed, or the watch or a read fails. */
  async follow(): Promise<void> {
    const { signal } = this.#closing
    const watch = this.#host.records.timetable.watch({ from: FIRST, to: END, noDelete: true, signal })
    // Whatever the first read misses then comes through the watch.
    await watch.started
    const listen = async (): Promise<void> => {
      for await (const { events } of watch) for (const { entry } of events) this.#rewind(entry.key)
    }
    await Promise.race([listen(), this.#fireWhenDue()])
  }

  close(): void {
    this.#closing.abort()
    this.#retryTimer?.cancel()
    this.#wake()
  }

  /** Goes back to the time of `key`, unless that is still ahead. */
  #rewind(key: string): void {
    const time = key.slice(0, FIRST.length)
    if (this.#from !== undefined && this.#from <= time) return
    this.#from = time
    this.#wake()
  }

  async #fireWhenDue(): Promise<void> {
    const { world, time } = this.#host
    const { signal } = this.#closing
    while (!signal.aborted) {
      const from = this.#from
      // Reading the cluster time costs calls, which a queue without schedules must not pay.
      const leftMs = from === FIRST ? 0 : from === undefined ? Infinity : readDueKey(from).atMs - time.wallMs()
      if (from === undefined || leftMs > 0) {
        await this.#sleep(leftMs)
        continue
      }
      this.#from = undefined
      if (this.#lagMs > 0) await pause(world, this.#lagMs, signal)
      const next = await this.#firePage(from)
      // The watch may have rewound meanwhile.
      const rewound = this.#from as string | undefined
      if (next !== undefined && (rewound === undefined || next < rewound)) this.#from = next
    }
  }

  async #sleep(ms: number): Promise<void> {
    let timer: Timer | undefined
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      if (ms !== Infinity) timer = setTickTimer(this.#host.world.clock, ms, resolve)
    })
    timer?.cancel()
  }

  /** Fires the due entries among the next ones. Resolves with the key at which to continue, if any. */
  async #firePage(from: string): Promise<string | undefined> {
    const { world, records, time } = this.#host
    const { signal } = this.#closing
    const page = await records.timetable.scan({ from, to: END, limit: PAGE, signal }).all()
    this.hasRead = true
    const afterPage = page.length < PAGE ? undefined : `${page.at(-1)?.key}\0`
    const keys = page.filter(({ key, bytes }) => ENTRY.test(key) && bytes.length === 0).map(({ key }) => key)
    if (keys.length === 0) return afterPage
    await time.synced()
    const nowMs = time.wallMs()
    const due = keys.filter((key) => readDueKey(key).atMs <= nowMs)
    if (due.length === 0 || signal.aborted) return keys[0]
    const outcomes = await Promise.all(due.map(async (key) => this.#fire(key)))
    // The write that won may have left the entry where it is, so it is read again.
    const lost = due[outcomes.indexOf('lost')]
    this.#lagMs = lost === undefined ? 0 : world.random.fraction() * MAX_LAG_MS
    return lost ?? keys[due.length] ?? afterPage
  }

  /** A schedule that fails is tried again later, and holds up no other. */
  async #fire(key: string): Promise<'fired' | 'lost' | 'failed'> {
    try {
      return (await fire(this.#host, key)) ? 'fired' : 'lost'
    } catch (error) {
      if (this.#closing.signal.aborted) return 'failed'
      const retryMs = isTransient(error) ? RETRY_MS.transient : RETRY_MS.permanent
      this.#retryTimer ??= this.#host.world.clock.setTimer(retryMs, () => {
        this.#retryTimer = undefined
        this.#rewind(FIRST)
      })
      if (!isTransient(error)) this.#report(namingSchedule(readDueKey(key).id, error))
      return 'failed'
    }
  }
}

function namingSchedule(name: string, error: unknown): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, hint, retryable, details } = error
  const message = `the schedule ${name} cannot push its job: ${messageOf(error)}`
  return new SkeinError({ code, message, hint, retryable, details }, { cause: error })
}
