/** What a backup says of one moment. It is written last, so a moment never names what is missing. */
import { failure, SkeinError, text, utf8 } from '../base/index.ts'
import { isoDate } from '../s3/index.ts'
import type { BackupContext } from './context.ts'
import type { Listing } from './listing.ts'

const FORMAT = 1
const MOMENTS = 'moments/'
const SUFFIX = '.json'

export type SavedSpace = {
  readonly name: string
  /** The pieces of a file as `skein backup` writes it. */
  readonly pieces: readonly string[]
  readonly sizeBytes: number
  readonly revision: number
}

export type SavedFiles = {
  /** How many files there were at the end, and their bytes. */
  readonly count: number
  readonly bytes: number
  /** The files at the end of the backup. The second listing is from its beginning, if files have changed meanwhile. */
  readonly listings: readonly Listing[]
  /** The users of the cluster by the numbers that rights and access keys name. */
  readonly users: Readonly<Record<string, string>>
  /** Absent in backups of versions before 0.5.0, which did not save lifecycle rules. */
  readonly withRules?: true
}

export type Moment = {
  readonly format: number
  /** The id of the cluster in hexadecimal. */
  readonly cluster: string
  /** The person or machine that made the backup. */
  readonly owner: string
  /** The time at which the names of all files had been read once. Each file that was there then is in the backup. */
  readonly beganMs: number
  readonly endedMs: number
  readonly spaces: readonly SavedSpace[]
  /** Left out if the files were not saved. */
  readonly files?: SavedFiles
}

/** Names a moment by its time in UTC, as in `2026-12-22T05-04-51`. */
export const momentName = (ms: number): string => isoDate(ms).slice(0, 19).replaceAll(':', '-')

/** Matches moments alone: systems leave files of their own in directories, such as `.DS_Store`. */
const NAMED = /^moments\/(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d)\.json$/

const pathOf = (name: string): string => `${MOMENTS}${name}${SUFFIX}`

/** Returns the name that the moment got. */
export async function writeMoment({ target }: BackupContext, moment: Omit<Moment, 'format'>): Promise<string> {
  const bytes = utf8(JSON.stringify({ format: FORMAT, ...moment }))
  // Two backups can begin in the same second.
  for (let ms = moment.beganMs; ; ms += 1_000) {
    const name = momentName(ms)
    if (await target.put(pathOf(name), bytes, 'new')) return name
  }
}

export const deleteMoment = ({ target }: BackupContext, name: string): Promise<void> => target.delete(pathOf(name))

/** The names of all moments, the oldest first. */
export async function listMoments({ target }: BackupContext): Promise<readonly string[]> {
  // A crash can leave an empty one, which is no moment yet.
  const stored = (await target.list(MOMENTS)).filter(({ sizeBytes }) => sizeBytes > 0)
  const names = stored.flatMap(({ name }) => NAMED.exec(name)?.[1] ?? [])
  return names.toSorted()
}

export async function readMoment({ target }: BackupContext, name: string): Promise<Moment> {
  const bytes = await target.get(pathOf(name))
  if (bytes === undefined) throw new SkeinError(failure('not-found', `there is no moment ${name}`))
  let moment: Moment
  try {
    moment = JSON.parse(text(bytes)) as Moment
  } catch {
    throw new SkeinError(failure('backup-damaged', `the moment ${name} is damaged`))
  }
  if (moment.format > FORMAT)
    throw new SkeinError(
      failure('data-newer', `the moment ${name} has format ${moment.format}; this version knows ${FORMAT}`),
    )
  return moment
}
