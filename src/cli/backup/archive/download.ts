/** Writes the data directories of an archive's members, with a progress bar. */
import { join } from 'node:path'
import { restoreCopy, soleMember, timeText } from '../../../ops/archive/index.ts'
import type { CopyRequest, MemberSurvey, RestoreReport } from '../../../ops/archive/index.ts'
import { claimScratchPrefix } from '../../../ops/node/backup/index.ts'
import { withTemporaryDirectory } from '../../../ops/node/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { Output } from '../../output.ts'
import { showProgress } from '../restore-progress.ts'
import type { Archive } from './open.ts'

export type Download = {
  readonly archive: Archive
  /** Undefined for the newest moment. */
  readonly atMs: number | undefined
  readonly clockSide?: CopyRequest['clockSide']
  readonly isPending?: boolean
  readonly output: Output
  readonly revisions?: Pick<CopyRequest, 'keepsRevisions' | 'minRevision'>
}
export type Restored = RestoreReport & { readonly directory: string }
export type RestoredMembers = {
  readonly copies: readonly [Restored, ...Restored[]]
  /** How many members' archives could not be read. */
  readonly damaged: number
  /** A directory for other temporary files. */
  readonly scratch: string
}

export async function download(
  { archive: { store, members }, atMs, clockSide, isPending = false, output, revisions }: Download,
  member: MemberSurvey,
  directory: string,
): Promise<Restored> {
  const display = showProgress(output)
  try {
    display.onStep(members.indexOf(member) + 1, members.length, `reading the archive ${member.archive.name}`)
    const report = await restoreCopy({
      archive: member.archive,
      store,
      dataDirectory: directory,
      atMs,
      clockSide,
      isPending,
      ...revisions,
      onProgress: ({ step, done, total }) => display.onProgress(step, done, total),
    })
    return { ...report, directory }
  } finally {
    display.close()
  }
}

export const withScratch = async <T>(use: (directory: string) => Promise<T>): Promise<T> =>
  withTemporaryDirectory(claimScratchPrefix(), use)

/** Restores into temporary directories the server that was the whole store at that moment, or else every member. */
export async function withMembers<T>(request: Download, use: (members: RestoredMembers) => Promise<T>): Promise<T> {
  const { archive, atMs, output } = request
  const sole = atMs === undefined ? soleMember(archive) : undefined
  const existed = archive.members.filter(({ images }) => images.some((image) => image.atMs <= (atMs ?? Infinity)))
  // Without any, the oldest says where the archive starts.
  const oldest = archive.members.toSorted((a, b) => (a.images[0]?.atMs ?? 0) - (b.images[0]?.atMs ?? 0)).slice(0, 1)
  return withScratch(async (scratch) => {
    const copies: Restored[] = []
    const errors: SkeinError[] = []
    for (const member of sole === undefined ? (existed.length > 0 ? existed : oldest) : [sole])
      try {
        copies.push(await download(request, member, join(scratch, member.archive.name)))
      } catch (error) {
        if (!(error instanceof SkeinError) || error.code !== 'backup-damaged') throw error
        errors.push(error)
      }
    const alone = copies.filter(({ isAlone }) => isAlone)
    const [first, ...others] = alone.length === 1 ? alone : copies
    if (first === undefined) throw errors[0]
    for (const { message } of errors) output.progress(`warning: a member's archive is left out: ${message}`)
    return use({ copies: [first, ...others], damaged: errors.length, scratch })
  })
}

/** Says which moment was reached, and warns if the archive lacks the one that was asked for. */
export function printMoment({ atMs: askedMs, output }: Download, { name, atMs, isInHole, bypassed }: Restored): void {
  if (bypassed !== undefined) output.progress(`warning: ${bypassed}, so an older image was used`)
  if (!output.json) output.print(`${name}: as it was at ${timeText(atMs)}`)
  if (!isInHole) return
  const asked = askedMs === undefined ? 'its newest writes' : timeText(askedMs)
  output.progress(`warning: the archive of ${name} has a hole at ${asked}, so this is the last moment before the hole`)
}
