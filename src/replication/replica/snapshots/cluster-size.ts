/** Reads from a backup of `default` how the cluster was sized. Its members are not restored, but these choices are. */
import type { Result } from '../../../platform/base/index.ts'
import type { BackupPair, ScalingPolicy } from '../../../protocol/wire/index.ts'
import { decodeMemberRecord, decodeScalingRecord } from '../../../protocol/wire/index.ts'
import { configInPosition, kindOfRecord } from '../metadata-records.ts'

export type ClusterSize = {
  readonly voters: number
  readonly dataServers: number
  /** The number that `skein member voters` has set. */
  readonly wantedVoters?: number | undefined
  readonly policy?: ScalingPolicy | undefined
}

export const UNKNOWN_SIZE: ClusterSize = { voters: 0, dataServers: 0 }

/** Adds what a backup's record says about the size. */
export function withSizeIn(size: ClusterSize, { key, value }: BackupPair): ClusterSize {
  const kind = kindOfRecord(key)
  if (kind === 'voters') return { ...size, wantedVoters: value[0] }
  if (kind === 'position') return { ...size, voters: decoded(configInPosition(value))?.voters.length ?? 0 }
  if (kind === 'member' && decoded(decodeMemberRecord(value))?.kind === 'data')
    return { ...size, dataServers: size.dataServers + 1 }
  const slots = kind === 'scaling' ? decoded(decodeScalingRecord(value))?.slots : undefined
  if (slots === undefined) return size
  const { min, max, shrinkAfterMs, targetUtilizationPercent } = slots
  return {
    ...size,
    policy: { min, max, shrinkAfterMs, ...(targetUtilizationPercent !== undefined && { targetUtilizationPercent }) },
  }
}

/** A record of a newer version must not keep the data from being restored. */
const decoded = <T>(result: Result<T>): T | undefined => (result.ok ? result.value : undefined)
