/** Fetches the servers' event history and metrics, for `skein status` and `skein doctor`. */
import { httpGetText } from '../../client/index.ts'
import { mergeHistories, parseHistory, type ServerProbe, type ClusterHistory } from '../health/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse, type HistoryMetric } from '../../protocol/wire/index.ts'
import type { TlsOptions, World } from '../../platform/world/index.ts'
import { fanOut } from './fan-out.ts'

const REQUEST_TIMEOUT_MS = 2_000
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024

export type FetchedHistory = {
  readonly eventHistory: ClusterHistory
  /** Each server's response, with the requested metrics. */
  readonly responses: readonly EventHistoryResponse[]
}

type HistoryQuery = {
  readonly lengthMs: number
  readonly metrics?: { readonly stepMs: number; readonly names: readonly HistoryMetric[] }
}

export async function fetchHistory(
  { world, options }: { readonly world: World; readonly options: { readonly tls?: TlsOptions } },
  probes: readonly ServerProbe[],
  { lengthMs, metrics }: HistoryQuery,
): Promise<FetchedHistory> {
  const fromMs = Math.max(0, Math.floor(world.clock.wallMs() - lengthMs))
  const query = metrics === undefined ? '' : `?step=${metrics.stepMs}&from=${fromMs}&figures=${metrics.names.join()}`
  const fetchFrom = async (address: string): Promise<EventHistoryResponse | undefined> => {
    const fetchOptions = { tls: options.tls, timeoutMs: REQUEST_TIMEOUT_MS, maxBytes: MAX_RESPONSE_BYTES }
    const text = await httpGetText(world, { address, path: `${EVENT_HISTORY_PATH}${query}`, ...fetchOptions })
    return parseHistory(text)
  }
  const responses = await fanOut(probes, async ({ name, address }) => [name, await fetchFrom(address)] as const)
  return {
    eventHistory: mergeHistories(new Map(responses), lengthMs),
    responses: responses.flatMap(([, response]) => response ?? []),
  }
}
