/** Polls all servers for their blob statistics and free space. */
import { whenAll, type MemberId } from '../../platform/base/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import type { BlobStatsResponse } from '../../protocol/wire/index.ts'
import type { Address } from '../../platform/world/index.ts'

export type SurveyContext = {
  readonly self: MemberId
  readonly places: () => readonly AddressedServer[]
  readonly localStats: () => BlobStatsResponse
  /** Fetches a peer's blob statistics. Calls back with undefined if it does not respond. */
  readonly fetchStats: (
    server: Address,
    untilMs: number,
    done: (reported: BlobStatsResponse | undefined) => void,
  ) => void
}

/** Blob statistics and free space by server. Servers that did not respond are absent. */
export type Survey = ReadonlyMap<MemberId, BlobStatsResponse>

export function pollAll(
  { self, places, localStats, fetchStats }: SurveyContext,
  untilMs: number,
  done: (reported: Survey) => void,
): void {
  const reported = new Map([[self, localStats()]])
  const others = places().filter(({ server, awayMs }) => server !== self && awayMs === 0)
  const onReported = whenAll(others.length, () => done(reported))
  for (const { server, address } of others) {
    if (address === undefined) onReported()
    else
      fetchStats(address, untilMs, (stats) => {
        if (stats !== undefined) reported.set(server, stats)
        onReported()
      })
  }
}
