/** What a target's archive has: its members, and the moments that each can restore. */
import type { SkeinError } from '../../platform/base/index.ts'
import type { ArchiveHole } from '../../protocol/wire/index.ts'
import { listMembers, readMark, requireKey, type Mark } from './mark.ts'
import type { Head, ImageName, ServerArchive } from './server-archive.ts'
import type { TargetFiles } from './target-files.ts'
import { readTimeline } from './timeline.ts'
import { inOrder } from './waits.ts'

const PARALLEL_MEMBERS = 8

export type MemberSurvey = {
  readonly archive: ServerArchive
  /** Oldest first. */
  readonly images: readonly ImageName[]
  /** The last record that can be read, and why a later one cannot. */
  readonly head: Head | undefined
  readonly damage: SkeinError | undefined
}

export type Survey = { readonly mark: Mark; readonly members: readonly MemberSurvey[] }

/** Throws `invalid-request` if the key is wrong. */
export async function survey(files: TargetFiles): Promise<Survey> {
  const mark = await readMark(files)
  if (mark.type !== 'used') return { mark, members: [] }
  requireKey(files, mark)
  const read = async (archive: ServerArchive): Promise<MemberSurvey> => {
    const images = await archive.images()
    const newest = images.at(-1)
    if (newest === undefined) return { archive, images, head: await archive.head(images), damage: undefined }
    return { archive, images, ...(await archive.end(newest)) }
  }
  const members: MemberSurvey[] = []
  for await (const member of inOrder(await listMembers(files), PARALLEL_MEMBERS, read)) members.push(member)
  return { mark, members }
}

/** The member that is the whole store, unless that is a cluster. A join waits until no archive says so. */
export function soleMember({ members }: Survey): MemberSurvey | undefined {
  const alone = members.filter(({ head }) => head?.state.isAlone === true)
  return alone.length === 1 ? alone[0] : undefined
}

/** Every moment from `fromMs` to `toMs` can be restored. */
export type RestorableRange = { readonly fromMs: number; readonly toMs: number }

export type Ranges = {
  /** In the order of the chain. Between two is a hole, or a clock step if they overlap. */
  readonly ranges: readonly RestorableRange[]
  /** Holes before this time were not looked for. */
  readonly uncheckedBeforeMs: number | undefined
  /** Whether the newest records lack an image, so that the last range ends before them. */
  readonly lacksImage: boolean
}

export async function rangesOf({ archive, images, head }: MemberSurvey): Promise<Ranges> {
  const [oldest, ...later] = images
  if (oldest === undefined || head === undefined) return { ranges: [], uncheckedBeforeMs: undefined, lacksImage: true }
  const { eras, uncheckedBeforeMs } = await readTimeline(archive, [oldest, ...later], head)
  const lacksImage = (images.at(-1)?.number ?? 0) < head.state.lastBreak
  return {
    ranges: eras.flatMap(({ holes, fromMs, toMs }) => between(holes, fromMs, toMs)),
    uncheckedBeforeMs,
    lacksImage,
  }
}

function between(holes: readonly ArchiveHole[], firstMs: number, lastMs: number): readonly RestorableRange[] {
  const ranges: RestorableRange[] = []
  let fromMs = firstMs
  for (const hole of holes) {
    if (hole.toMs <= hole.fromMs) continue
    if (hole.fromMs > fromMs) ranges.push({ fromMs, toMs: hole.fromMs - 1 })
    fromMs = Math.max(fromMs, hole.toMs)
  }
  if (fromMs <= lastMs) ranges.push({ fromMs, toMs: lastMs })
  return ranges
}
