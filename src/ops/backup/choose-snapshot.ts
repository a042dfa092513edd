/** Selects the snapshot that a restore reads. */
import { refuse } from '../../platform/base/index.ts'
import { isDamage, type BackupContext } from './context.ts'
import { describeNoInstant } from './instant.ts'
import { noSuchSnapshot, readManifests, type Manifest, type StaleSpace } from './manifest.ts'
import { describeStale } from './save-spaces.ts'
import { snapshotsWithWhole } from './unfinished-restores.ts'

export type ChosenSnapshot = {
  readonly name: string
  readonly manifest: Manifest
  /** Whether it lacks writes of a space or bucket that is to be restored. */
  readonly isPartial?: boolean
}

export type SnapshotChoice = {
  /** A snapshot's name, or a prefix of it. Undefined for the newest. */
  readonly at: string | undefined
  /** Rejects the newest snapshot if only older ones have objects. */
  readonly needsObjects: boolean
  /** The one space or bucket to restore. Default: all. */
  readonly space?: string | undefined
  readonly bucket?: string | undefined
  readonly warn: (line: string) => void
}

export async function chooseSnapshot(
  context: BackupContext,
  { at, needsObjects, space, bucket, warn }: SnapshotChoice,
): Promise<ChosenSnapshot> {
  const snapshots = await readManifests(context)
  const found = snapshots.findLast(({ name }) => name.startsWith(at ?? ''))
  if (found === undefined) {
    if (at !== undefined) throw noSuchSnapshot(at)
    return refuse('not-found', 'cannot choose a snapshot: there is no backup yet')
  }
  const { name, manifest, problem } = found
  if (problem !== undefined) {
    const readable = snapshots.findLast((candidate) => candidate.manifest !== undefined)
    if (readable === undefined || !isDamage(problem)) throw problem
    refuse(problem.code, problem.message, `The newest that can be read: --at ${readable.name}`)
  }
  for (const stale of manifest.staleSpaces ?? []) warn(`warning: in the snapshot ${name}, ${describeStale(stale)}`)
  if (manifest.instant?.isCommon === false && space === undefined && bucket === undefined)
    warn(describeNoInstant(manifest.instant.reason))
  const isWanted = (stale: StaleSpace): boolean =>
    bucket === undefined ? space === undefined || stale.name === space : stale.bucket === bucket
  const isPartial = manifest.staleSpaces?.some(isWanted) === true
  const chosen = { name, manifest, ...(isPartial && { isPartial }) }
  if (at !== undefined) return chosen
  // Repeating an interrupted restore must not complete it from the backup of its own first half.
  for (const stale of manifest.staleSpaces ?? []) {
    const lacksData = stale.isRestoring === true && stale.from !== 'earlier-snapshot'
    // One space is easily restored again, so a warning is enough. A whole cluster is not.
    const isUnfit = (lacksData || (stale.isTorn === true && space === undefined)) && isWanted(stale)
    const whole = isUnfit ? (await snapshotsWithWhole(context, snapshots, stale)).at(-1) : undefined
    if (whole !== undefined)
      refuse(
        'not-found',
        lacksData
          ? `the newest snapshot, ${name}, was made during a restore of ${stale.bucket ?? stale.name}, and lacks its data`
          : `in the newest snapshot, ${name}, ${describeStale(stale)}`,
        `The newest with all of it: --at ${whole}. To restore what this one has: --at ${name}.`,
      )
  }
  const laterDated = snapshots.findLast((candidate) => candidate.name > name)
  if (laterDated !== undefined)
    warn(
      `warning: ${name} was made last, although ${laterDated.name} has a later date: a clock was wrong, or that one has no sequence number. --at chooses it.`,
    )
  const withObjects = snapshots.findLast((candidate) => candidate.manifest?.files !== undefined)
  if (needsObjects && manifest.files === undefined && withObjects !== undefined)
    refuse(
      'not-found',
      `the newest snapshot, ${name}, has no objects`,
      `The newest with objects: --at ${withObjects.name}. To restore without objects: --at ${name}.`,
    )
  return chosen
}
