/**
 * Finds the queues among the keys of a strong space, and counts the work that is due in each. A restore turns back the
 * data but not the clock, so workers would do all of that at once. `client/queue/key-layout.ts` explains the keys.
 */
import { hasRestoreMark, pauserIn, queueNameIn } from '../../client/index.ts'
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import {
  areQueueSettings,
  decodeBatch,
  decodeSegment,
  firstWaiting,
  GROWING_SECTIONS,
  jsonObjectIn,
  kindOf,
} from '../../protocol/wire/index.ts'

export type QueueBacklog = {
  readonly queue: string
  /** Jobs that are waiting or were active, and delayed ones whose time has come. */
  readonly dueJobs: number
  /** Calls of `job.sleep` and `job.waitFor` whose deadline has passed. */
  readonly passedDeadlines: number
  /** Schedules and repeated jobs that have missed a tick. */
  readonly dueSchedules: number
  readonly pausedBy: 'restore' | 'user' | undefined
}

/** `settingsKey` is there because a queue's name need not be UTF-8. */
export type FoundQueue = QueueBacklog & { readonly settingsKey: Uint8Array }

export interface QueueCensus {
  /** Takes the next key, in key order. It reads the value only if `needsValue`. */
  add(key: Uint8Array, value: Uint8Array): void
  /** The queues in the order of their settings keys. */
  finish(): readonly FoundQueue[]
}

const VALUE_KEY = /^(.*?)\/(?:(settings|cursor)$|(segments|held|next)\/(.+)|(steps)\/[0-9a-f]{32}\/)/s
const BULLMQ_KEY = /^(.*?)\/bullmq\/last-id$/s
const COUNTED_KEY = /^(.*?)\/(?:(jobs)\/|(due|timetable)\/(\d{15})-)./s
const PACKED_ID = /^\d{16}-[0-9a-f]{16}/
const SECTION = new RegExp(`/(?=(?:${[...GROWING_SECTIONS, 'steps', 'next', 'ticks'].join('|')})/)`, 'g')

export const needsValue = (key: Uint8Array): boolean => VALUE_KEY.test(latin1(key))

type Tally = { -readonly [Field in Exclude<keyof QueueBacklog, 'queue'>]: QueueBacklog[Field] } & {
  /** Whether a key has shown that this is a queue. Others may precede that key. */
  isQueue: boolean
  cursor?: string
}

export function createQueueCensus(nowMs: number): QueueCensus {
  /** By Latin-1 name. */
  const tallies = new Map<string, Tally>()
  const tallyOf = (name: string): Tally => {
    const tally = tallies.get(name) ?? {
      dueJobs: 0,
      passedDeadlines: 0,
      dueSchedules: 0,
      pausedBy: undefined,
      isQueue: false,
    }
    tallies.set(name, tally)
    return tally
  }
  const addKey = (path: string): void => {
    const [, owner, jobs, index, time] = COUNTED_KEY.exec(path) ?? []
    const name = owner ?? queueNameIn(path) ?? BULLMQ_KEY.exec(path)?.[1]
    if (name === undefined) return
    const tally = tallyOf(name)
    tally.isQueue = true
    const isDue = Number(time) <= nowMs
    if (jobs !== undefined || (index === 'due' && isDue)) tally.dueJobs++
    if (index === 'timetable' && isDue) tally.dueSchedules++
  }
  const addValue = (path: string, value: Uint8Array): void => {
    const [, name, single, listed, rest = '', steps] = VALUE_KEY.exec(path) ?? []
    if (name === undefined) return
    const section = single ?? listed ?? steps
    if (section === 'settings') {
      const [pausedBy, isQueue] = [pauserIn(value), showsQueue(value)]
      if (pausedBy !== undefined) tallyOf(name).pausedBy = pausedBy
      if (isQueue) tallyOf(name).isQueue = true
    } else if (section === 'cursor') {
      if (PACKED_ID.test(latin1(value.subarray(0, 64)))) tallyOf(name).cursor = latin1(value)
    } else if (section === 'segments') {
      const segment = decodeSegment(value)
      const kind = segment && kindOf(segment)
      if (segment !== undefined && !(kind?.type === 'delayed' && kind.dueMs > nowMs))
        tallyOf(name).dueJobs += segment.jobs.length - firstWaiting(rest, segment, tallyOf(name).cursor)
    } else if (section === 'held') {
      const batch = decodeBatch(value)
      if (batch !== undefined) tallyOf(name).dueJobs += batch.jobs.length
    } else if (section === 'next') {
      if (value.length === 15 && Number(latin1(value)) <= nowMs) tallyOf(name).dueSchedules++
    } else {
      const { state, deadlineMs } = jsonObjectIn(value) ?? {}
      if ((state === 'waiting' || state === 'retrying') && typeof deadlineMs === 'number' && deadlineMs <= nowMs)
        tallyOf(name).passedDeadlines++
    }
  }
  /** A job's id or a step's name may contain `/jobs/`. A settings key there would be a job or a step. */
  const isInsideQueue = (name: string): boolean =>
    Array.from(`${name}/`.matchAll(SECTION)).some(({ index }) => tallies.get(name.slice(0, index))?.isQueue === true)
  return {
    add(key, value) {
      const path = latin1(key)
      addKey(path)
      addValue(path, value)
    },
    finish: () =>
      Array.from(tallies)
        .filter(([name, { isQueue }]) => isQueue && !isInsideQueue(name))
        .toSorted(([a], [b]) => (`${a}/settings` < `${b}/settings` ? -1 : 1))
        .map(([name, { dueJobs, passedDeadlines, dueSchedules, pausedBy }]) => ({
          queue: text(fromLatin1(name)),
          settingsKey: fromLatin1(`${name}/settings`),
          dueJobs,
          passedDeadlines,
          dueSchedules,
          pausedBy,
        })),
  }
}

/** Whether these are the settings of a queue, which may be empty. `paused` alone may as well be an application's. */
function showsQueue(settings: Uint8Array): boolean {
  if (hasRestoreMark(settings)) return true
  const fields = jsonObjectIn(settings) ?? {}
  // Only clients read these two.
  const { jitter: _jitter, bullmq: _bullmq, ...ofServers } = fields
  return areQueueSettings(ofServers) && Object.keys(fields).some((field) => field !== 'paused')
}

export const backlogOf = ({ settingsKey: _key, ...backlog }: FoundQueue): QueueBacklog => backlog
