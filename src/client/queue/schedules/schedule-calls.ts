/** `queue.schedules`. */
import { withMinutesSpelt } from '../../base/durations.ts'
import type { KeepTime } from '../settings.ts'
import { decodeScheduleRecord } from '../../../protocol/wire/index.ts'
import { decodeValue, type Codec } from '../../base/codec.ts'
import type { Entry } from '../../keys/entry.ts'
import { checkTypes } from '../../rpc/index.ts'
import type { LatestWins } from '../contention.ts'
import { declareSchedules } from './declare.ts'
import type { Schedules, StoredSchedule } from './schedule-types.ts'
import { deleteSchedule, prepareSet, setSchedule, type ScheduleHost } from './stored.ts'

const PAGE = 100

export function schedulesOf<T>(host: ScheduleHost, codec: Codec<T>, changes: LatestWins<unknown>): Schedules<T> {
  const { schedules } = host.records
  return {
    async set(name, schedule, value, given) {
      checkTypes(given)
      const { signal, timeoutMs, ...options } = given ?? {}
      const prepared = prepareSet(host, codec, name, { schedule, value, options })
      const callOptions = { ...(signal && { signal }), ...(timeoutMs !== undefined && { timeoutMs }) }
      const write = async (): Promise<void> => setSchedule(host, name, prepared, callOptions)
      await changes(`the schedule ${name}`, write, callOptions)
    },
    declare: async (declared, options) => declareSchedules(host, codec, declared, options),
    async get(name, options) {
      const entry = await schedules.get(name, options)
      return entry && describe(entry, codec)
    },
    async delete(name, options) {
      const write = async (): Promise<boolean> => deleteSchedule(host, name, options)
      return (await changes(`the schedule ${name}`, write, { ...options, isAlwaysSent: true })).result === true
    },
    async *list(options) {
      for await (const entry of schedules.scan({ ...options, pageSize: PAGE })) {
        const stored = describe(entry, codec)
        if (stored !== undefined) yield stored
      }
    },
  }
}

function describe<T>(entry: Entry<Uint8Array>, codec: Codec<T>): StoredSchedule<T> | undefined {
  const record = decodeScheduleRecord(entry.bytes)
  if (record === undefined) return undefined
  const { keepResult } = record.options
  return {
    name: entry.key,
    schedule: record.schedule as StoredSchedule<T>['schedule'],
    get value() {
      return decodeValue(codec, entry.keyBytes, entry.modRevision, record.value)
    },
    options: {
      ...record.options,
      ...(keepResult !== undefined && { keepResult: withMinutesSpelt(keepResult) as KeepTime }),
    },
    lastMs: record.lastMs,
    nextMs: record.nextMs,
    ...(record.skippedTicks !== undefined && { skippedTicks: record.skippedTicks }),
  }
}
