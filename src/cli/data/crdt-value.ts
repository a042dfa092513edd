/**
 * Reads and updates the CRDTs of available spaces: `skein get | put | del` for registers, `skein value` for all types.
 */
import { strictText, text, toHex, utf8 } from '../../platform/base/index.ts'
import type {
  AvailableReadOptions,
  AvailableSpace,
  AvailableValues,
  AvailableWriteOptions,
  Written,
} from '../../client/index.ts'
import { codecs } from '../../client/index.ts'
import { MAX_REPLICATION_FACTOR } from '../../protocol/wire/index.ts'
import { EXIT, usage } from '../exit.ts'
import { readInput } from '../input.ts'
import { REPLICAS_OPTION, show, STALE_OPTION, ttlSecondsOf, WRITTEN_OPTIONS } from './kv.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type Parsed } from '../options.ts'
import type { Command } from '../command.ts'
import { DATA_OPTIONS, withSpace } from '../client-session.ts'
import { noun, rejectUsage, type Verb } from '../noun.ts'
import type { Output } from '../output.ts'

/** Parses the staleness bound `--at-most-stale`. */
function readOptions(parsed: Parsed): AvailableReadOptions {
  const atMostStaleMs = parsed.durationMs('at-most-stale', 0, Number.MAX_SAFE_INTEGER)
  return atMostStaleMs === undefined ? {} : { atMostStaleMs }
}

function writeOptions(parsed: Parsed): AvailableWriteOptions {
  const ttlSeconds = ttlSecondsOf(parsed)
  const replicas = parsed.number('replicas', 1, MAX_REPLICATION_FACTOR)
  return { ...(ttlSeconds !== undefined && { ttlSeconds }), ...(replicas !== undefined && { replicas }) }
}

/** Options rejected in available (eventually consistent) spaces, which have no revisions, key ranges or leases. */
const ONLY_STRONG = {
  flags: ['batches', 'prefix', 'from-key', 'hex', 'keys-only', 'count-only', 'prev'],
  texts: ['limit', 'rev', 'order', 'sort-by', 'lease'],
} as const

function keyOf(command: string, parsed: Parsed): string {
  const unsupported =
    ONLY_STRONG.flags.find((name) => parsed.flag(name)) ??
    ONLY_STRONG.texts.find((name) => parsed.text(name) !== undefined)
  if (unsupported !== undefined)
    usage(`--${unsupported} is for strong spaces, but ${parsed.text('space')} is an available space`)
  const [key = '', ...rest] = parsed.positionals
  if (key === '' || rest.length > (command === 'put' ? 1 : 0)) {
    usage(`usage in an available space: ${commandName()} ${command} KEY${command === 'put' ? ' [VALUE]' : ''}`)
  }
  return key
}

/** Prints all concurrent values of a multi-value register, latest first. */
export async function getRegister(space: AvailableSpace, parsed: Parsed, output: Output): Promise<number> {
  const key = keyOf('get', parsed)
  const values = await space.register(key, codecs.bytes).all(readOptions(parsed))
  const [latest] = values
  if (output.json) output.object({ key, values: values.map(plainBytes) })
  else if (latest !== undefined && parsed.flag('value-only') && !output.terminal) output.raw(latest)
  else {
    if (latest !== undefined && !parsed.flag('value-only')) output.print(show(utf8(key), output))
    for (const value of values) output.print(show(value, output))
  }
  if (latest !== undefined) return EXIT.ok
  if (!output.json) output.progress(`skein: there is no register ${JSON.stringify(key)}`)
  return EXIT.notFound
}

export async function putRegister(space: AvailableSpace, parsed: Parsed, output: Output): Promise<number> {
  const key = keyOf('put', parsed)
  const valueArgument = parsed.positionals[1]
  const value =
    valueArgument === undefined ? await readInput(`the value of ${key}, from standard input`) : utf8(valueArgument)
  const written = await space.register(key, codecs.bytes).put(value, writeOptions(parsed))
  return printWritten(written, parsed, output)
}

export async function deleteRegister(space: AvailableSpace, parsed: Parsed, output: Output): Promise<number> {
  const written = await space.register(keyOf('del', parsed)).delete()
  return printWritten(written, parsed, output)
}

/** The JSON form of a value: its text, plus its exact bytes in hex if it is not valid UTF-8. */
const plainBytes = (bytes: Uint8Array): Readonly<Record<string, string>> =>
  strictText(bytes) === undefined ? { value: text(bytes), valueHex: toHex(bytes) } : { value: text(bytes) }

const verb = (entry: Omit<Verb, 'run'>): Verb => ({
  ...entry,
  run: async (words, parsed, output) =>
    withSpace(parsed, () => usage('skein value needs an available space: --space NAME'), {
      available: async (space) => value(space, entry, words, parsed, output),
    }),
})

export const VALUE_COMMAND: Command = noun({
  name: 'value',
  group: 'keys',
  summary: 'read and update the CRDTs of an available space: counters, sets, registers',
  details: [
    'A counter and a set with the same name are different values. In an available space, skein get, put and del operate on registers.',
  ],
  options: { map: option('NAME', 'the map that contains the value (default: none)'), ...DATA_OPTIONS },
  examples: ['value add counter views 1 --space carts', 'value get set ann --space carts'],
  verbs: [
    verb({ name: 'get', summary: 'print a value', usage: 'counter|set|register NAME', options: STALE_OPTION }),
    verb({
      name: 'add',
      summary: 'add a number to a counter, or an element to a set',
      usage: 'counter NAME N | set NAME ELEMENT',
      options: WRITTEN_OPTIONS,
      examples: ['add counter views 1 --space carts', 'add set ann book --ttl 14d --space carts'],
    }),
    verb({ name: 'put', summary: 'write a register', usage: 'register NAME VALUE', options: WRITTEN_OPTIONS }),
    verb({
      name: 'delete',
      summary: 'delete a counter, a register, or an element of a set',
      usage: 'counter|register NAME | set NAME ELEMENT',
      options: { ...REPLICAS_OPTION, force: flag('delete a counter, with the increments that are still in flight') },
    }),
  ],
})

async function value(
  space: AvailableSpace,
  entry: Pick<Verb, 'name' | 'usage'>,
  [type = '', name = '', word]: readonly string[],
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const map = parsed.text('map')
  const values = map === undefined ? space : space.map(map)
  const change = changeOf(values, name, {
    what: entry.name === 'get' ? type : `${type} ${entry.name}`,
    word,
    reading: readOptions(parsed),
    writing: writeOptions(parsed),
    force: entry.name === 'delete' && parsed.flag('force'),
  })
  if (name === '' || change === undefined) rejectUsage('value', entry)
  const result = await change()
  if (typeof result === 'object' && 'copies' in result) return printWritten(result, parsed, output)
  if (output.json) output.object({ type, name, ...(map !== undefined && { map }), value: result })
  else
    for (const line of [result].flat()) output.print(typeof line === 'string' ? show(utf8(line), output) : String(line))
  return EXIT.ok
}

type ValueRequest = {
  readonly what: string
  readonly word: string | undefined
  readonly reading: AvailableReadOptions
  readonly writing: AvailableWriteOptions
  readonly force: boolean
}
type ValueResult = number | readonly string[] | Written

function changeOf(
  values: AvailableValues,
  name: string,
  { what, word, reading, writing: options, force }: ValueRequest,
): (() => Promise<ValueResult>) | undefined {
  if (word === undefined) {
    if (what === 'counter') return async () => values.counter(name).get(reading)
    if (what === 'set') return async () => values.set(name).values(reading)
    if (what === 'register') return async () => values.register(name).all(reading)
    if (what === 'counter delete' && !force)
      usage('deleting a counter also discards concurrent increments: subtract its value to reset it, or add --force')
    if (what === 'counter delete') return async () => values.counter(name).delete({ ...options, force: true })
    return what === 'register delete' ? async () => values.register(name).delete(options) : undefined
  }
  if (what === 'counter add' && /^-?\d+$/.test(word)) return async () => values.counter(name).add(Number(word), options)
  if (what === 'set add') return async () => values.set(name).add(word, options)
  if (what === 'set delete') return async () => values.set(name).delete(word, options)
  return what === 'register put' ? async () => values.register(name).put(word, options) : undefined
}

function printWritten({ copies: replicas }: Written, parsed: Parsed, output: Output): number {
  if (output.json) output.object({ ok: true, copies: replicas })
  else if (parsed.text('replicas') === undefined) output.print('OK')
  else output.print(`OK on ${replicas === 1 ? '1 replica' : `${replicas} replicas`}`)
  return EXIT.ok
}
