/** `skein get | put | del` in a sharded space. */
import { utf8 } from '../../platform/base/index.ts'
import type { Entry, ShardedSpace } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { readInput } from '../input.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { delInBatches, keyOf, keyValueJson, printDeleted, rangeOf, show, viewRange } from './kv.ts'

type Space = ShardedSpace<Uint8Array>

/** Options that sharded spaces lack: they have no revisions, leases or snapshot that span all shards. */
const ONLY_STRONG = {
  flags: ['count-only', 'prev', 'serializable'],
  texts: ['rev', 'order', 'sort-by', 'lease', 'ttl', 'replicas', 'at-most-stale'],
} as const

function rejectUnsupportedOptions(parsed: Parsed): void {
  const unsupported =
    ONLY_STRONG.flags.find((name) => parsed.flag(name)) ??
    ONLY_STRONG.texts.find((name) => parsed.text(name) !== undefined)
  if (unsupported !== undefined)
    usage(`--${unsupported} is for spaces of other kinds, and ${parsed.text('space')} is sharded`)
}

export async function getSharded(space: Space, parsed: Parsed, output: Output): Promise<number> {
  rejectUnsupportedOptions(parsed)
  if (parsed.flag('keys-only') && parsed.flag('value-only'))
    usage('--keys-only and --value-only cannot be used together')
  const { key, rangeEnd } = rangeOf('get', parsed)
  const limit = parsed.number('limit', 0, Number.MAX_SAFE_INTEGER) ?? 0
  if (rangeEnd.length > 0) {
    const keysOnly = parsed.flag('keys-only')
    const options = { ...viewRange(key, rangeEnd), ...(limit > 0 && { limit }), keysOnly }
    for await (const entry of space.scan(options)) print(entry, parsed, output)
    return EXIT.ok
  }
  const found = await space.get(key)
  if (found !== undefined) {
    print(found, parsed, output)
    return EXIT.ok
  }
  if (!output.json) output.progress(`skein: there is no key ${JSON.stringify(parsed.positionals[0])}`)
  return EXIT.notFound
}

function print(entry: Entry<Uint8Array>, parsed: Parsed, output: Output): void {
  if (output.json) return output.object(keyValueJson({ ...entry, key: entry.keyBytes, value: entry.bytes }))
  if (!parsed.flag('value-only')) output.print(show(entry.keyBytes, output))
  if (!parsed.flag('keys-only')) output.print(show(entry.bytes, output))
}

export async function putSharded(space: Space, parsed: Parsed, output: Output): Promise<number> {
  rejectUnsupportedOptions(parsed)
  const [key = '', valueArgument, ...rest] = parsed.positionals
  if (key === '' || rest.length > 0) usage(`usage: ${commandName()} put KEY VALUE (or the value on standard input)`)
  const value =
    valueArgument === undefined ? await readInput(`the value of ${key}, from standard input`) : utf8(valueArgument)
  await space.put(keyOf(key, parsed), value)
  if (output.json) output.object({ key })
  else output.print('OK')
  return EXIT.ok
}

export async function delSharded(space: Space, parsed: Parsed, output: Output): Promise<number> {
  rejectUnsupportedOptions(parsed)
  if (parsed.flag('batches')) return delInBatches(space, parsed, output)
  const { key, rangeEnd } = rangeOf('del', parsed)
  const deleted =
    rangeEnd.length === 0 ? Number(await space.delete(key)) : await space.deleteRange(viewRange(key, rangeEnd))
  return printDeleted(deleted, output)
}
