/** Opens the survivors of a rescue backup, and reports the log entries that the backup lacks. */
import { findUnapplied, withSurvivors, type Survivors } from '../../ops/backup/index.ts'
import { DEFAULT_TIMEOUT_MS } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { CLIENT_OPTIONS, withSession, withWorld, timeoutOf } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import { warnIfGiven, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export type Rescue = {
  readonly world: World
  readonly survivors: Survivors
  /** Whether the survivors are running servers that have applied all their writes. */
  readonly isCurrent: boolean
}

/** `isSaved` selects the spaces and shards that the backup has. */
export async function withRescue(
  parsed: Parsed,
  output: Output,
  isSaved: (space: string) => boolean,
  save: (rescue: Rescue) => Promise<number>,
): Promise<number> {
  const directories = parsed.texts('from-directory')
  const warn = (message: string): void => output.progress(`warning: ${message}`)
  if (directories.length > 0) {
    const { timeout: _, ...unused } = CLIENT_OPTIONS
    const timeoutMs = timeoutOf(parsed) ?? DEFAULT_TIMEOUT_MS
    warnIfGiven(parsed, Object.keys(unused), 'with --from-directory')
    const { withDirectories } = await import('./rescue-directories.ts')
    return withWorld(async (_connect, world) =>
      withDirectories(world, directories, timeoutMs, async (survivors) => {
        output.progress(
          'The logs are replayed in copies. Their last entries may be writes that were never acknowledged.',
        )
        for (const name of (await unmergedIn(survivors)).filter(isSaved))
          warn(`the available space ${name} is read from one directory, without the writes that only the others have`)
        return save({ world, survivors, isCurrent: false })
      }),
    )
  }
  return withSession(parsed, async ({ world, endpoints, options }) =>
    withSurvivors(world, { ...options, endpoints: endpoints.addresses }, async (survivors) => {
      const unapplied = (await findUnapplied(world, survivors, warn)).filter(({ space }) => isSaved(space))
      const code = await save({ world, survivors, isCurrent: unapplied.length === 0 })
      if (unapplied.length === 0) return code
      const list = unapplied.map(({ space, entries }) => `${entries} in ${space}`).join(', ')
      warn(`this backup lacks unapplied log entries, which may be acknowledged writes: ${list}`)
      output.progress('To replay them, stop the survivors, and repeat the backup with --from-directory DIR for each.')
      return code === EXIT.ok ? EXIT.withoutSome : code
    }),
  )
}

/** The available spaces of which several survivors have a replica. */
async function unmergedIn(survivors: Survivors): Promise<readonly string[]> {
  const spaces = await survivors[0].client.spaces.list({ serializable: true })
  return spaces.flatMap(({ name, kind, replicas }) => {
    const holders = survivors.filter((one) => replicas.some(({ memberId }) => memberId === one.memberId))
    return kind === 'available' && holders.length > 1 ? [name] : []
  })
}
