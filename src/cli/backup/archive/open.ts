/** Opens the archive of continuous backup that a command line names. */
import {
  survey,
  TargetFiles,
  withoutImage,
  type ClockSide,
  type MemberSurvey,
  type Survey,
} from '../../../ops/archive/index.ts'
import { ARCHIVE_TARGET_SETTINGS } from '../../../ops/node/targets/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { refuse, usage } from '../../exit.ts'
import type { Parsed } from '../../options.ts'
import type { Output } from '../../output.ts'
import { sinceOf } from '../../since.ts'
import { cipherOf } from '../encryption-key.ts'
import { storageAt } from '../targets.ts'

export type Archive = Survey & {
  readonly location: string
  readonly store: string | undefined
  readonly members: readonly [MemberSurvey, ...MemberSurvey[]]
}

export async function filesAt(world: World, location: string, parsed: Parsed, output: Output): Promise<TargetFiles> {
  const target = storageAt(location, parsed, output, ARCHIVE_TARGET_SETTINGS)(world)
  const cipher = await cipherOf(parsed)
  return new TargetFiles(world, { location, target, cipher, isSingleWriter: parsed.flag('single-writer') })
}

/** The members that have an image. Throws if there is none. */
export async function archiveAt(world: World, location: string, parsed: Parsed, output: Output): Promise<Archive> {
  const { mark, members } = await survey(await filesAt(world, location, parsed, output))
  if (mark.type !== 'used')
    return refuse('not-found', `no store has used ${location} yet`, 'Check the target, or start its store.')
  const [first, ...others] = members.filter(({ images }) => images.length > 0)
  if (first === undefined) throw withoutImage(location)
  for (const { archive } of members.filter(({ images }) => images.length === 0))
    output.progress(`warning: the archive of the member ${archive.name} has no image yet, and is left out`)
  return { location, mark, store: mark.store, members: [first, ...others] }
}

/** The moment of `--at`, or undefined for the newest. */
export function momentOf(parsed: Parsed): number | undefined {
  const text = parsed.text('at')
  if (text === undefined) return undefined
  const time = sinceOf(text, 'at')
  const atMs = 'since' in time ? time.since.getTime() : Date.now() - time.withinMs
  return atMs > Date.now() ? usage(`--at must be in the past, not ${JSON.stringify(text)}`) : atMs
}

export function clockSideOf(parsed: Parsed): ClockSide | undefined {
  const [isBefore, isAfter] = [parsed.flag('before-clock-step'), parsed.flag('after-clock-step')]
  if (isBefore && isAfter) usage('give either --before-clock-step or --after-clock-step, not both')
  return isBefore ? 'before' : isAfter ? 'after' : undefined
}
