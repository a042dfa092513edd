/** `skein restore FILE --space NAME` and `--all-spaces`: restores spaces into a running cluster. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { isDamage } from '../../ops/backup/index.ts'
import { MAX_REPLICATION_FACTOR } from '../../protocol/wire/index.ts'
import { fileOfSpace, spaceFilesIn, withDisk } from '../../ops/node/backup-files/index.ts'
import { describeBackup, isInUse, restoreSpace, withBackup } from '../../ops/node/backup/index.ts'
import { withClient } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import { clusterOptions } from '../follow-up.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import type { Catalogue, SpaceBackup } from '../../ops/node/backup/index.ts'

export type SpacesSource = {
  /** The backup file of one space, or a directory written by `skein backup --all-spaces`. */
  readonly path: string
  /**
   * Reads the list of spaces from the backup of the space `default`. Before 0.5.0, only it had the spaces' settings.
   */
  readonly readCatalogue: () => Promise<Catalogue>
}

export async function restoreSpaces(
  parsed: Parsed,
  output: Output,
  { path, readCatalogue }: SpacesSource,
  bumpRevision: number,
): Promise<number> {
  const misplaced = ['up-data', 'name', 'cluster', 'cluster-token', 'servers', 'port'].find(
    (name) => parsed.text(name) !== undefined,
  )
  if (misplaced !== undefined)
    usage(`--${misplaced} is for a new cluster, and cannot be used with --space or --all-spaces`)
  const name = parsed.text('space')
  const isAll = parsed.flag('all-spaces')
  if (isAll && name !== undefined) usage('give either --space or --all-spaces, not both')
  const copies = parsed.number('replicas', 1, MAX_REPLICATION_FACTOR)
  const sources = isAll
    ? spaceFilesIn(path, (line) => output.progress(inOneLine(line)))
    : [{ name: name ?? '', file: fileOfSpace(path, name ?? '') }]
  const connection = clusterOptions(parsed)
  return withDisk((world) =>
    withClient(parsed, async (client) => {
      let code: number = EXIT.ok
      let catalogue: Promise<Catalogue> | undefined
      const olderSettings = async (space: string): Promise<SpaceBackup['settings']> => {
        catalogue ??= readCatalogue().catch((error: unknown) => {
          if (!isDamage(error)) throw error
          output.progress(`warning: replication factors and leader zones are not restored: ${error.message}`)
          return new Map()
        })
        return (await catalogue).get(space)
      }
      for (const source of sources) {
        await withBackup(resolve(source.file), async (backup) => {
          const file = await describeBackup(world, backup)
          if (!isAll && bumpRevision > 0 && file.kind !== 'strong')
            usage(`--bump-revision is for strong spaces, and this backup is of a space that is ${file.kind}`)
          const settings = file.settings ?? (await olderSettings(source.name))
          return restoreSpace({
            world,
            client,
            output,
            source,
            file,
            copies,
            settings: settings ?? [],
            bumpRevision,
            connection,
          })
        }).catch((error: unknown) => {
          if (isAll && (isDamage(error) || !existsSync(source.file))) {
            code = EXIT.refused
            return output.progress(
              `${source.name} was not restored: ${isDamage(error) ? error.message : `${source.file} is missing`}`,
            )
          }
          // An interrupted earlier restore may have completed this space, and clients may be using it: keep it.
          if (!isAll || !isInUse(error)) throw error
          if (output.json) output.object({ space: source.name, file: source.file, kept: error.message })
          else output.print(`${source.name} stays as it is: ${error.message}`)
        })
      }
      return code
    }),
  )
}
