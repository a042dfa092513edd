/** What a restore must know of the queues in a strong space's backup, because workers may run beside it. */
import { createGroupOrder, groupMemberOf, hasOrderedGroups, queueRulesIn } from '../../client/index.ts'
import type { GroupMember, QueueRules, ReorderedGroup } from '../../client/index.ts'
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import {
  decodeBatch,
  decodeScheduleRecord,
  decodeSegment,
  isJobMetadata,
  jsonObjectIn,
} from '../../protocol/wire/index.ts'
import { keepSecondsOf, MAX_NARROW_PRIORITY } from '../../protocol/wire/index.ts'

const SETTINGS = '/settings'
const DUE_KEY = /\/(?:due|timetable)\/\d{15}-/
const HEADER_KEY = /\/workflows\/[0-9a-f]{32}$/
const OPTIONS_KEY = /^(.*?)\/(?:(about|why|schedules)\/.|settings$)/s
const PACKED_KEY = /^(.*?)\/(segments|held)\/./s
const JOB_SECTION = /\/(?=(about|jobs|later)\/)/g

/** A queue that is paused, or has limits or defaults. `name` is Latin-1 text. */
export type RestrictedQueue = QueueRules & { readonly name: string }

export function restrictedQueueOf({ key, value }: KeyValue): RestrictedQueue | undefined {
  if (latin1(key.subarray(-SETTINGS.length)) !== SETTINGS) return undefined
  const rules = queueRulesIn(value)
  return rules.isPaused || rules.flow !== undefined
    ? { ...rules, name: latin1(key).slice(0, -SETTINGS.length) }
    : undefined
}

const shownName = ({ name }: Pick<RestrictedQueue, 'name'>): string => text(fromLatin1(name))

/** The name of a queue that needs the servers' flow control, if there is one. */
export const limitedQueueIn = (queues: readonly RestrictedQueue[]): string | undefined =>
  queues.filter(({ flow }) => flow !== undefined).map(shownName)[0]

/** The name of the key's queue, if the key has an option that servers below the feature level `jobOrder` ignore. */
export function queueNeedingOrder({ key, value }: KeyValue): string | undefined {
  const [, name, section] = OPTIONS_KEY.exec(latin1(key)) ?? []
  if (name === undefined) return undefined
  const fields = section === 'schedules' ? decodeScheduleRecord(value)?.options : jsonObjectIn(value)
  if (section === undefined) return keepSecondsOf(fields?.['keepDead']) === undefined ? undefined : shownName({ name })
  if (section !== 'schedules' && !isJobMetadata(fields)) return undefined
  const isWide = fields?.['front'] === true || Math.abs(Number(fields?.['priority'])) > MAX_NARROW_PRIORITY
  return isWide ? shownName({ name }) : undefined
}

/** The name of the key's queue, if the key packs jobs with options, which servers below `jobPacking` would drop. */
export function queueNeedingPacking({ key, value }: KeyValue): string | undefined {
  const [, name, section] = PACKED_KEY.exec(latin1(key)) ?? []
  if (name === undefined) return undefined
  const hasOptions =
    section === 'segments'
      ? decodeSegment(value)?.records !== undefined
      : decodeBatch(value)?.jobs.some(({ record }) => record !== undefined)
  return hasOptions === true ? shownName({ name }) : undefined
}

/** Whether a key indexes a delayed job or a schedule. A worker drops one that is due before its target is there. */
export const isDueKey = ({ key }: KeyValue): boolean => DUE_KEY.test(latin1(key))

/** Whether a key lets a job with steps resume, which needs all of them, its children, and the data that they read. */
export const isRunHeader = ({ key }: KeyValue): boolean => HEADER_KEY.test(latin1(key))

/** The strictly ordered groups that lose their order if the keys are written as `readKeys` passes them, in key order. */
export async function findReordered(
  queues: readonly RestrictedQueue[],
  readKeys: (take: (keys: readonly KeyValue[]) => void) => Promise<unknown>,
): Promise<readonly ReorderedGroup[]> {
  const ordered = new Map(
    queues
      .filter(hasOrderedGroups)
      .map(({ name }) => [name, { order: createGroupOrder(), members: new Map<string, GroupMember>() }]),
  )
  if (ordered.size === 0) return []
  const add = ({ key, value, createRevision }: KeyValue): void => {
    const path = latin1(key)
    for (const { index, 1: section } of path.matchAll(JOB_SECTION)) {
      const queue = ordered.get(path.slice(0, index))
      if (queue === undefined) continue
      const id = path.slice(index + `/${section}/`.length)
      const job = section === 'about' ? groupMemberOf(id, value) : queue.members.get(id)
      if (job === undefined) continue
      if (section === 'about') queue.members.set(id, job)
      else queue.order.add(job, { old: section === 'jobs' ? createRevision : undefined, now: undefined })
    }
  }
  await readKeys((keys) => keys.forEach(add))
  return [...ordered].flatMap(([name, { order }]) =>
    order.reordered().map((group) => ({ queue: shownName({ name }), group })),
  )
}
