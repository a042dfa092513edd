/** Fetches the servers' event history and metrics, for `skein status` and `skein doctor`. */
import { askForText } from '../../client/index.ts'
import type { Asked, Past } from '../../ops/health/index.ts'
import { joinPast } from '../../ops/health/index.ts'
import { HISTORY_OF_SERVER, type HistoryAnswer, type PastFigure } from '../../protocol/wire/index.ts'
import type { CommandSession } from '../client-session.ts'

const ASK_MS = 2_000
const MOST_BYTES = 4 * 1024 * 1024

export type AskedPast = {
  readonly past: Past
  /** Each server's response, with the requested metrics. */
  readonly answers: readonly HistoryAnswer[]
}

type WantedPast = {
  readonly lengthMs: number
  readonly figures?: { readonly stepMs: number; readonly names: readonly PastFigure[] }
}

export async function askPast(
  { world, options }: CommandSession,
  asked: readonly Asked[],
  { lengthMs, figures }: WantedPast,
): Promise<AskedPast> {
  const fromMs = Math.max(0, Math.floor(Date.now() - lengthMs))
  const query = figures === undefined ? '' : `?step=${figures.stepMs}&from=${fromMs}&figures=${figures.names.join()}`
  const ask = async (address: string): Promise<HistoryAnswer | undefined> => {
    const about = { tls: options.tls, timeoutMs: ASK_MS, maxBytes: MOST_BYTES }
    const text = await askForText(world, { address, path: `${HISTORY_OF_SERVER}${query}`, ...about })
    return text === undefined ? undefined : (JSON.parse(text) as HistoryAnswer)
  }
  const told = await Promise.all(asked.map(async ({ name, address }) => [name, await ask(address)] as const))
  return {
    past: joinPast(new Map(told), lengthMs),
    answers: told.flatMap(([, answer]) => answer ?? []),
  }
}
