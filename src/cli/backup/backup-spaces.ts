/** `skein backup create` without `--files`: one space into a file, or all into a directory. */
import { join } from 'node:path'
import type { Client } from '../../client/index.ts'
import {
  describeNoInstant,
  findOmissions,
  listSpaces,
  openInstant,
  PARTLY_RESTORED,
  rescueSpaces,
  sourcesOf,
  spaceNamesOf,
  stateOf,
  strandsObjects,
  type SpaceSource,
} from '../../ops/backup/index.ts'
import { SUFFIX } from '../../ops/node/backup-files/index.ts'
import { rejectExisting, saveDirectory, saveFile, type VerifiedFile } from '../../ops/node/backup/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { OBJECT_METADATA_SPACE, shardedSpaceNameOf } from '../../protocol/wire/index.ts'
import { spaceName, withClient } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { cipherOf } from './encryption-key.ts'
import { printEtcdSummary, printSummary } from './print-summary.ts'
import { withRescue } from './rescue.ts'
import { isForEtcd, sourceOptions } from './sources.ts'

type Sources = ReadonlyMap<string, SpaceSource>
type Saving = { readonly world: World; readonly client: Client; readonly path: string; readonly output: Output }

export async function saveToFiles(path: string, parsed: Parsed, output: Output): Promise<number> {
  const readOptions = sourceOptions(parsed, output)
  const options = { replaces: parsed.flag('force'), isForEtcd: isForEtcd(parsed), cipher: await cipherOf(parsed) }
  const isAll = parsed.flag('all-spaces')
  if (!isAll) rejectExisting(path, options)
  const name = spaceName(parsed)
  const saveOne = async (client: Client, sources: Sources): Promise<number> => {
    const source = sources.get(name ?? '') ?? stateOf(name === undefined ? client : client.space(name), readOptions)
    return printSaved(output, path, await saveFile(source, path, options))
  }
  const isSaved = (space: string): boolean =>
    isAll ? space !== OBJECT_METADATA_SPACE : [space, shardedSpaceNameOf(space)].includes(name ?? 'default')
  const withOmissions = async (client: Client, saving: Promise<number>): Promise<number> => {
    const code = await saving
    const omissions = await findOmissions(client, isAll ? undefined : (name ?? 'default'))
    if (omissions.length > 0) output.progress(`This backup leaves out ${omissions.join('; ')}. --all saves everything.`)
    return code
  }
  if (readOptions.serializable)
    return withRescue(parsed, output, isSaved, async ({ world, survivors }) => {
      const [{ client }] = survivors
      if (!isAll && name === undefined) return withOmissions(client, saveOne(client, new Map()))
      const sources = await rescueSpaces(survivors, readOptions)
      if (!isAll) return withOmissions(client, saveOne(client, sources))
      const lacksObjects = await strandsObjects(survivors, readOptions)
      if (lacksObjects) output.progress('warning: this backup lacks the objects. Add --files to save them too.')
      const saving = saveAll({ world, client, path, output }, sources, { ...options, rescue: { lacksObjects } })
      return lacksObjects ? saving : withOmissions(client, saving)
    })
  const save = async (client: Client, world: World): Promise<number> => {
    if (isAll)
      return saveAll({ world, client, path, output }, sourcesOf(client, await listSpaces(client), readOptions), options)
    if (name === undefined) return saveOne(client, new Map())
    return saveOne(client, sourcesOf(client, await client.spaces.list({ serializable: true }), readOptions))
  }
  return withClient(parsed, async (client, { world }) => withOmissions(client, save(client, world)))
}

async function saveAll(
  { world, client, path, output }: Saving,
  sources: Sources,
  options: Parameters<typeof saveDirectory>[2],
): Promise<number> {
  // Before any write is held.
  for (const name of sources.keys()) rejectExisting(join(path, `${name}${SUFFIX}`), options)
  const instant = await openInstant(world, sources, {
    isSerializable: options.rescue !== undefined,
    spaceNames: async () => spaceNamesOf(client),
  })
  let code: number = EXIT.ok
  try {
    await saveDirectory(instant, path, options, (file, result) => {
      if (result instanceof SkeinError) output.progress(`${file} was not written: ${result.message}`)
      else code = Math.max(code, printSaved(output, file, result))
    })
  } finally {
    await instant.close()
  }
  const record = instant.record()
  if (!record.isCommon) output.progress(describeNoInstant(record.reason))
  return code
}

function printSaved(output: Output, file: string, saved: VerifiedFile): number {
  const code =
    saved.type === 'etcd'
      ? printEtcdSummary(output, file, 'written for etcd', saved.summary)
      : printSummary(output, file, saved.summary, 'written')
  if (!saved.isPartial) return saved.tear === undefined ? code : EXIT.withoutSome
  output.progress(`warning: ${file} has only a part of the space: ${PARTLY_RESTORED}`)
  return EXIT.withoutSome
}
