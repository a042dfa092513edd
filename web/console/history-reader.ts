/** Fetches the servers' event history and metrics incrementally, because a console may stay open for a month. */
import { mergeHistories, parseHistory, type ClusterHistory } from '../../src/ops/health/index.ts'
import {
  type MetricSeries,
  EVENT_HISTORY_PATH,
  type EventHistoryResponse,
  type HistorySection,
  type HistoryEvent,
  type HistoryMetric,
  LATENCY_BUCKETS,
} from '../../src/protocol/wire/index.ts'
import type { Cluster, Server } from './cluster.ts'

/** A selectable time range and the resolution of its metrics. */
export type Range = { readonly name: string; readonly lengthMs: number; readonly stepMs: number }

export type HistoryRecord = {
  readonly range: Range
  readonly eventHistory: ClusterHistory
  /** Each server's response, with its metrics for the whole range. */
  readonly responses: readonly EventHistoryResponse[]
}

/** Above this many cached events, all are refetched. Each server keeps 2,000, mostly the same ones. */
const MAX_EVENTS = 6_000
/** The first response for a range has all its steps, and takes a busy server longer than the updates do. */
const WHOLE_RANGE_TIMEOUT_MS = 8_000

export interface HistoryReader {
  /** Fetches `names`, and the latency buckets of servers that record them. Rejects if no server responds. */
  read(range: Range, names: readonly HistoryMetric[]): Promise<HistoryRecord>
  /** Fetches one optional section of the history from every server. */
  readSection(section: HistorySection, timeoutMs?: number): Promise<readonly EventHistoryResponse[]>
}

export function createHistoryReader(cluster: Cluster): HistoryReader {
  const events = new Map<string, HistoryEvent>()
  /** The last response of each server, by address. */
  const known = new Map<string, EventHistoryResponse>()
  /** Servers whose last request failed. They may return with another version. */
  const lost = new Set<string>()
  let requested = ''

  const fetchHistory = async (
    address: string,
    wanted: Readonly<Record<string, string>>,
    timeoutMs?: number,
  ): Promise<EventHistoryResponse | undefined> => {
    const text = await cluster.readText(address, `${EVENT_HISTORY_PATH}?${new URLSearchParams(wanted)}`, timeoutMs)
    const response = parseHistory(text)
    if (response === undefined) return undefined
    for (const event of response.events) events.set(`${event.run} ${event.number}`, event)
    return response
  }
  /** The first response gives the server's time, which may differ from the browser's. */
  const lastOf = async (address: string, timeoutMs?: number): Promise<EventHistoryResponse | undefined> => {
    const cached = known.get(address)
    if (cached !== undefined && !lost.has(address)) return cached
    const last = await fetchHistory(address, cached === undefined ? {} : { after: cached.mark }, timeoutMs)
    if (last === undefined) return undefined
    lost.delete(address)
    const { latencyBoundsMs: _, ...metrics } = cached ?? last
    const next = { ...metrics, ...last, events: [] }
    known.set(address, next)
    return next
  }
  const ask = async (
    address: string,
    range: Range,
    names: readonly HistoryMetric[],
  ): Promise<EventHistoryResponse | undefined> => {
    const last = await lastOf(address)
    if (last === undefined) return undefined
    const firstMs = last.nowMs - range.lengthMs
    const metrics = hasMetrics(last) ? last : undefined
    const query = {
      after: last.mark,
      step: `${range.stepMs}`,
      // Refetch the last step, which was still incomplete.
      from: `${metrics === undefined ? firstMs : Math.max(firstMs, (endOf(metrics) - 1) * range.stepMs)}`,
      figures: [...names, ...(last.latencyBoundsMs === undefined ? [] : LATENCY_BUCKETS)].join(),
    }
    const response = await fetchHistory(address, query, metrics === undefined ? WHOLE_RANGE_TIMEOUT_MS : undefined)
    if (response === undefined) {
      lost.add(address)
      return undefined
    }
    const whole = metrics !== undefined && hasMetrics(response) ? joined(metrics, response, firstMs) : {}
    const next = { ...response, ...whole, events: [] }
    known.set(address, next)
    return next
  }

  /** A member without a name has never started. */
  const findStarted = async (): Promise<readonly Server[]> =>
    (await cluster.findServers()).filter(({ member }) => member.name !== '')

  const read = async (range: Range, names: readonly HistoryMetric[]): Promise<HistoryRecord> => {
    if (events.size > MAX_EVENTS) {
      events.clear()
      known.clear()
    }
    const wanted = `${range.stepMs} ${range.lengthMs} ${names.join()}`
    if (requested !== wanted) for (const [address, { columns: _, ...rest }] of known) known.set(address, rest)
    requested = wanted
    const servers = await findStarted()
    const answers = await Promise.all(servers.map(async ({ address }) => ask(address, range, names)))
    if (answers.every((response) => response === undefined)) throw new Error('No server returned its event history.')
    // Events from a server that is now down still count, so all cached events go with the first response.
    let rest = [...events.values()]
    const responses = servers.map(({ member }, i) => {
      const response = answers[i] && { ...answers[i], events: rest }
      if (response !== undefined) rest = []
      return [member.name, response] as const
    })
    return {
      range,
      eventHistory: mergeHistories(new Map(responses), range.lengthMs),
      responses: servers.flatMap(({ address }) => known.get(address) ?? []),
    }
  }
  return {
    read,
    async readSection(section, timeoutMs) {
      const servers = await findStarted()
      // An uptime percentage also needs how long the servers were running.
      const wanted = { also: section, ...(section === 'days' && { step: '3600000', figures: 'ranMs' }) }
      const responses = servers.map(async ({ address }) => {
        const last = await lastOf(address, timeoutMs)
        return last && fetchHistory(address, { ...wanted, after: last.mark }, timeoutMs)
      })
      return (await Promise.all(responses)).filter((response) => response !== undefined)
    },
  }
}

const hasMetrics = (response: EventHistoryResponse): response is EventHistoryResponse & MetricSeries =>
  response.columns !== undefined

/** Returns the index of the first step after the end of the series. */
function endOf({ from, columns }: MetricSeries): number {
  return from + Math.max(0, ...Object.values(columns).map((column) => column?.length ?? 0))
}

/** Appends new steps to the cached series, and drops those before `firstMs`. */
function joined(known: MetricSeries, fresh: MetricSeries, firstMs: number): MetricSeries {
  const { stepMs } = fresh
  const from = Math.max(known.from, Math.floor(firstMs / stepMs))
  const steps = Array.from({ length: endOf(fresh) - from }, (_, i) => from + i)
  const columns = Object.entries(fresh.columns).map(([name, column = []]) => {
    const old = known.columns[name as HistoryMetric]
    return [
      name,
      steps.map((step) => (step < fresh.from ? old?.[step - known.from] : column[step - fresh.from]) ?? null),
    ]
  })
  return { stepMs, from, columns: Object.fromEntries(columns) as MetricSeries['columns'] }
}
