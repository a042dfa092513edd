/**
 * Finds a moment in an archive, whose times are those of a wall clock. Where that was set back, the writer records a
 * hole that ends before it starts. These clock steps divide the chain into eras, within which time only grows.
 */
import { refuse } from '../../platform/base/index.ts'
import type { ArchiveHole } from '../../protocol/wire/index.ts'
import { unlessDamaged, type Head, type ImageName, type ServerArchive } from './server-archive.ts'

/** Each costs a request. Older holes are reported as a range without detail. */
const MAX_RECORDS_WITH_HOLES = 500

/** The first cut after a clock step: its record, and its time. */
export type ClockStep = { readonly number: number; readonly atMs: number }

export type Era = {
  readonly fromMs: number
  readonly toMs: number
  readonly holes: readonly ArchiveHole[]
  readonly after?: ClockStep
  readonly before?: ClockStep
}

/** Where a restore ends: at the last cut up to `untilMs`, between two clock steps. */
export type Moment = Pick<Era, 'after' | 'before'> & { readonly untilMs: number }
/** Chooses the first or the last era that has a time. */
export type ClockSide = 'before' | 'after'

export const NEWEST: Moment = { untilMs: Infinity }

export const clockStepHole = (previousMs: number, atMs: number): ArchiveHole => ({ fromMs: previousMs + 1, toMs: atMs })
const isClockStep = ({ fromMs, toMs }: ArchiveHole): boolean => toMs < fromMs - 1

export type Timeline = {
  /** In the order of the chain. */
  readonly eras: readonly Era[]
  /** Holes before this time were not looked for. */
  readonly uncheckedBeforeMs: number | undefined
}

export async function readTimeline(
  archive: ServerArchive,
  images: readonly [ImageName, ...ImageName[]],
  head: Head,
): Promise<Timeline> {
  const [oldest] = images
  const found: (ArchiveHole & { readonly number: number })[] = []
  let number = head.state.lastHoles
  let uncheckedBeforeMs: number | undefined
  for (let count = 0; number > oldest.number; count++) {
    const record = await archive.record(number).catch(unlessDamaged)
    const before = await archive.record(number - 1).catch(unlessDamaged)
    // The writer has pruned meanwhile, or `skein backup verify` will report the damage.
    if (record === undefined || before === undefined) break
    if (count === MAX_RECORDS_WITH_HOLES) {
      uncheckedBeforeMs = record.state.atMs
      break
    }
    // Nothing after a break can be restored until the next complete image.
    const nextImageMs = images.find((image) => image.number >= record.number)?.atMs ?? Infinity
    const isBreak = record.state.lastBreak === number
    const endOf = (hole: ArchiveHole): number =>
      isBreak && !isClockStep(hole) ? Math.max(hole.toMs, nextImageMs) : hole.toMs
    found.unshift(...record.holes.map((hole) => ({ number: record.number, fromMs: hole.fromMs, toMs: endOf(hole) })))
    number = before.state.lastHoles
  }
  const eras: Era[] = []
  let era: Pick<Era, 'fromMs' | 'after'> & { holes: ArchiveHole[] } = { fromMs: oldest.atMs, holes: [] }
  for (const hole of found) {
    if (!isClockStep(hole)) {
      era.holes.push(hole)
      continue
    }
    const step = { number: hole.number, atMs: hole.toMs }
    eras.push({ ...era, toMs: hole.fromMs - 1, before: step })
    era = { fromMs: step.atMs, holes: [], after: step }
  }
  return { eras: [...eras, { ...era, toMs: head.state.atMs }], uncheckedBeforeMs }
}

/** Throws `invalid-request` if the clock has shown this time more than once, and no side is chosen. */
export function momentIn(eras: readonly Era[], untilMs: number, side: ClockSide | undefined): Moment {
  const covering = eras.filter(({ fromMs, toMs, before }) => fromMs <= untilMs && (untilMs <= toMs || !before))
  const [first, second] = covering
  if (first !== undefined && second !== undefined && side === undefined)
    refuse(
      'invalid-request',
      `the archive has the time ${timeText(untilMs)} more than once: the server's clock was set back from ${timeText(first.toMs)} to ${timeText(second.fromMs)}`,
      'If the clock was ahead until then, add --after-clock-step. If it was behind from then on, add --before-clock-step.',
    )
  const era = (side === 'before' ? first : covering.at(-1)) ?? eras[0]
  const { after, before } = era as Era
  return { untilMs, ...(after && { after }), ...(before && { before }) }
}

/** The images from which the records lead to the moment, unless a break is in between. Newest first. */
export function imagesFor(images: readonly ImageName[], { untilMs, after, before }: Moment): readonly ImageName[] {
  const isEarlier = ({ number, atMs }: ImageName): boolean =>
    number < (before?.number ?? Infinity) && (number < (after?.number ?? 0) || atMs <= untilMs)
  return images.filter(isEarlier).toReversed()
}

export const timeText = (atMs: number): string => new Date(atMs).toISOString()
