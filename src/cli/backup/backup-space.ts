/** `skein backup create FILE --space NAME` and `--as etcd`: one space into one file. */
import type { Client } from '../../client/index.ts'
import { PARTLY_RESTORED, rescueSpaces, sourcesOf, stateOf, type SpaceSource } from '../../ops/backup/index.ts'
import { rejectExisting, saveFile, type VerifiedFile } from '../../ops/node/backup/index.ts'
import { shardedSpaceNameOf } from '../../protocol/wire/index.ts'
import { spaceName, withClient } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { cipherOf } from './encryption-key.ts'
import { printEtcdSummary, printSummary } from './print-summary.ts'
import { withRescue } from './rescue.ts'
import { isForEtcd, sourceOptions } from './sources.ts'

export async function saveToFile(path: string, parsed: Parsed, output: Output): Promise<number> {
  const readOptions = sourceOptions(parsed, output)
  const options = { replaces: parsed.flag('force'), isForEtcd: isForEtcd(parsed), cipher: await cipherOf(parsed) }
  rejectExisting(path, options)
  const name = spaceName(parsed)
  const save = async (
    client: Client,
    listSources: () => Promise<ReadonlyMap<string, SpaceSource>>,
  ): Promise<number> => {
    // `default` needs no list of spaces, which an etcd does not have.
    const source =
      name === undefined
        ? stateOf(client, readOptions)
        : ((await listSources()).get(name) ?? stateOf(client.space(name), readOptions))
    return printSaved(output, path, await saveFile(source, path, options))
  }
  const isSaved = (space: string): boolean => [space, shardedSpaceNameOf(space)].includes(name ?? 'default')
  if (readOptions.serializable)
    return withRescue(parsed, output, isSaved, async ({ survivors }) =>
      save(survivors[0].client, async () => rescueSpaces(survivors, readOptions)),
    )
  return withClient(parsed, async (client) =>
    save(client, async () => sourcesOf(client, await client.spaces.list({ serializable: true }), readOptions)),
  )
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
