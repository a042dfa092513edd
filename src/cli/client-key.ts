/** The key by which a command passes for a server's owner, and `skein auth key`, which prints one for applications. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ClientOptions } from '../client/index.ts'
import { clientKeyIn, fileText, hexKeyOfFile, utf8 } from '../platform/base/index.ts'
import { variable } from '../platform/world/node/index.ts'
import { dataDirectory } from './endpoints.ts'
import { EXIT, refuse } from './exit.ts'
import type { Verb } from './noun.ts'
import { readOptionBytes } from './option-files.ts'
import { option, type OptionSpecs, type Parsed } from './options.ts'

export const KEY_OPTION: OptionSpecs = {
  'key-file': option(
    'FILE',
    'client key or cluster key, for servers without users that run on another machine or under another user (default: the key in SKEIN_KEY, else the one in --data)',
  ),
}

/** The cluster key itself is never sent. */
async function clientKeyFrom(bytes: Uint8Array, source: string): Promise<string> {
  const clusterKey = hexKeyOfFile(bytes)
  if (clusterKey !== undefined) return (await import('../replication/transport/index.ts')).clientKeyOf(clusterKey)
  return (
    clientKeyIn(fileText(bytes, source)) ??
    refuse(
      'invalid-request',
      `${source} has neither a client key nor a cluster key`,
      'Print a client key with skein auth key --key-file CLUSTER-KEY-FILE.',
    )
  )
}

export async function keyOf(parsed: Parsed): Promise<Pick<ClientOptions, 'key'>> {
  const path = parsed.text('key-file')
  if (path !== undefined) return { key: await clientKeyFrom(readOptionBytes(path, '--key-file'), path) }
  const text = variable('SKEIN_KEY')
  return text === undefined ? {} : { key: await clientKeyFrom(utf8(text), 'SKEIN_KEY') }
}

/** Empty unless this user may read the directory's cluster key. */
export async function storedKeyOf(directory: string | undefined): Promise<Pick<ClientOptions, 'key'>> {
  if (directory === undefined) return {}
  const path = join(directory, 'cluster-key')
  try {
    return { key: await clientKeyFrom(readFileSync(path), path) }
  } catch {
    return {}
  }
}

export const KEY_VERB: Verb = {
  name: 'key',
  summary: 'print the client key, which admits a client while users are not enabled',
  usage: '',
  details: [
    'Derives it from the cluster key in --key-file, SKEIN_KEY or --data, and asks no server. Its holder may do everything until users are enabled, and nothing afterwards.',
  ],
  async run(_words, parsed, output) {
    const stored = join(dataDirectory(parsed), 'cluster-key')
    const given = parsed.text('data') === undefined ? (await keyOf(parsed)).key : undefined
    const key = given ?? (await clientKeyFrom(readOptionBytes(stored, '--data'), stored))
    if (output.json) output.object({ key })
    else output.print(key)
    return EXIT.ok
  },
}
