/** `skein get | put | del | txn`: etcd's key-value API on the command line. */
import { refuseIfMonths, EMPTY, fromHex, strictText, text, toHex, utf8 } from '../../platform/base/index.ts'
import { SORT_ORDER, SORT_TARGET, type KeyValue, type ResponseOp, type TxnResponse } from '../../protocol/etcd/index.ts'
import { EXIT, usage } from '../exit.ts'
import { readInput, readInputText } from '../input.ts'
import { leaseIdOf } from './lease-id.ts'
import { commandName } from '../command-name.ts'
import { duration, flag, option, secondsOf, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import type { Output } from '../output.ts'
import { codecs, prefixEnd, type Client, type View, type ViewRange } from '../../client/index.ts'
import { printable } from '../printable.ts'
import { parseTxn } from './txn-input.ts'

const HEX_OPTION: OptionSpecs = { hex: flag('KEY and END are hexadecimal, for binary keys') }
/**
 * The bounded-staleness option of available spaces. Strong spaces read linearizably unless `--serializable` is given.
 */
export const STALE_OPTION: OptionSpecs = {
  'at-most-stale': duration(
    'available spaces: bounded staleness; fail if the result may lack an older write (default: unbounded)',
  ),
}
export const REPLICAS_OPTION: OptionSpecs = {
  replicas: option(
    'N',
    'available spaces: wait up to a second for this number of replicas, and print how many have the write (default: no wait)',
  ),
}
export const WRITTEN_OPTIONS: OptionSpecs = {
  ...REPLICAS_OPTION,
  ttl: duration('time until the value expires; not in sharded spaces (default: never)', { unitMs: 1_000 }),
}
export function ttlSecondsOf(parsed: Parsed): number | undefined {
  refuseIfMonths('--ttl', parsed.text('ttl'))
  return secondsOf(parsed, 'ttl', 999_999_999)
}

export const RANGE_OPTIONS: OptionSpecs = {
  prefix: flag('all keys with the prefix KEY'),
  'from-key': flag('KEY and all keys after it'),
  ...HEX_OPTION,
}
export const GET_OPTIONS: OptionSpecs = {
  ...RANGE_OPTIONS,
  limit: option('N', 'maximum number of keys (default: no limit)'),
  rev: option('REVISION', 'read at this revision (default: the latest)'),
  order: option('ORDER', 'sort order: ascend or descend (default ascend)'),
  'sort-by': option('TARGET', `sort by ${Object.keys(SORT_TARGET).join(', ')} (default key)`),
  'keys-only': flag('print only keys'),
  'value-only': flag('print only values; a single value is written to a file or pipe verbatim, without a newline'),
  'count-only': flag('print only the number of keys'),
  serializable: flag('read from one server: works without a quorum, but may be stale'),
  ...STALE_OPTION,
}
export const PUT_OPTIONS: OptionSpecs = {
  prev: flag('also print the previous value'),
  lease: option('ID', 'attach the key to this lease; see skein help lease (default: none)'),
  hex: flag('KEY is hexadecimal, for binary keys'),
  ...WRITTEN_OPTIONS,
}
export const DEL_OPTIONS: OptionSpecs = {
  ...RANGE_OPTIONS,
  prev: flag('also print the deleted keys and values'),
  batches: flag('delete a range of any size in small transactions, not atomically'),
}

export async function get(client: Client, parsed: Parsed, output: Output): Promise<number> {
  if (parsed.flag('keys-only') && parsed.flag('value-only'))
    usage('--keys-only and --value-only cannot be used together')
  warnIfGiven(parsed, Object.keys(STALE_OPTION), 'in a strong space')
  if (parsed.flag('count-only'))
    warnIfGiven(parsed, ['keys-only', 'value-only', 'limit', 'order', 'sort-by'], 'with --count-only')
  const range = rangeOf('get', parsed)
  const single = range.rangeEnd.length === 0
  const response = await client.range({
    ...range,
    limit: parsed.number('limit', 0, Number.MAX_SAFE_INTEGER) ?? 0,
    revision: parsed.number('rev', 0, Number.MAX_SAFE_INTEGER) ?? 0,
    sortOrder: choice(parsed, 'order', { ascend: SORT_ORDER.ascend, descend: SORT_ORDER.descend }) ?? SORT_ORDER.none,
    sortTarget: choice(parsed, 'sort-by', SORT_TARGET) ?? SORT_TARGET.key,
    keysOnly: parsed.flag('keys-only'),
    countOnly: parsed.flag('count-only'),
    withoutCount: !output.json && !parsed.flag('count-only'),
    serializable: parsed.flag('serializable'),
  })
  if (output.json) {
    output.object({
      revision: response.header?.revision,
      count: response.count,
      more: response.more,
      kvs: response.kvs.map(keyValueJson),
    })
  } else if (parsed.flag('count-only')) output.print(String(response.count))
  else if (parsed.flag('value-only') && !output.terminal) {
    for (const kv of response.kvs) {
      output.raw(kv.value)
      if (!single) output.print('')
    }
  } else {
    for (const kv of response.kvs) {
      if (!parsed.flag('value-only')) output.print(show(kv.key, output))
      if (!parsed.flag('keys-only')) output.print(show(kv.value, output))
    }
  }
  if (single && response.kvs.length === 0 && !parsed.flag('count-only')) {
    if (!output.json) output.progress(`skein: there is no key ${JSON.stringify(parsed.positionals[0])}`)
    return EXIT.notFound
  }
  return EXIT.ok
}

export async function put(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [key, valueArgument, ...rest] = parsed.positionals
  if (key === undefined || rest.length > 0)
    usage(`usage: ${commandName()} put KEY VALUE (or the value on standard input)`)
  if (key === '') usage('KEY must not be empty')
  const value =
    valueArgument === undefined ? await readInput(`the value of ${key}, from standard input`) : utf8(valueArgument)
  const leaseId = parsed.text('lease')
  const ttlSeconds = ttlSecondsOf(parsed)
  if (ttlSeconds !== undefined && leaseId !== undefined) usage('give either --ttl or --lease, not both')
  if (parsed.text('replicas') !== undefined)
    usage('--replicas is for available spaces; in a strong space, a quorum of the replicas has each write')
  const response = await client.put(keyOf(key, parsed), value, {
    prevKv: parsed.flag('prev'),
    ...(ttlSeconds !== undefined && { ttlSeconds }),
    ...(leaseId !== undefined && { lease: leaseIdOf(leaseId) }),
  })
  if (output.json) {
    output.object({
      revision: response.header?.revision,
      ...(response.prevKv && { prev: keyValueJson(response.prevKv) }),
    })
  } else {
    output.print(`OK at revision ${response.header?.revision}`)
    if (response.prevKv !== undefined) output.print(show(response.prevKv.value, output))
  }
  return EXIT.ok
}

export async function del(client: Client, parsed: Parsed, output: Output): Promise<number> {
  if (parsed.flag('batches')) return delInBatches(client.with({ codec: codecs.bytes }), parsed, output)
  const response = await client.deleteRange({ ...rangeOf('del', parsed), prevKv: parsed.flag('prev') })
  if (output.json) {
    output.object({
      revision: response.header?.revision,
      deleted: response.deleted,
      prev: response.prevKvs.map(keyValueJson),
    })
  } else {
    output.print(String(response.deleted))
    for (const kv of response.prevKvs) output.print(`${show(kv.key, output)}\n${show(kv.value, output)}`)
  }
  return EXIT.ok
}

export async function delInBatches(
  view: Pick<View<unknown>, 'deleteMany'>,
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const { key, rangeEnd } = rangeOf('del', parsed)
  if (rangeEnd.length === 0) usage('--batches needs a range: --prefix, --from-key or END')
  if (parsed.flag('prev')) usage('--batches and --prev cannot be used together')
  return printDeleted(await view.deleteMany(viewRange(key, rangeEnd)), output)
}

export function printDeleted(deleted: number, output: Output): number {
  if (output.json) output.object({ deleted })
  else output.print(String(deleted))
  return EXIT.ok
}

const isUnbounded = (rangeEnd: Uint8Array): boolean => rangeEnd.length === 1 && rangeEnd[0] === 0

export function viewRange(from: Uint8Array, rangeEnd: Uint8Array): ViewRange {
  return isUnbounded(rangeEnd) ? { from } : { from, to: rangeEnd }
}

/** `skein txn`: reads a transaction from standard input, in the format of `etcdctl txn`, and runs it. */
export async function txn(client: Client, parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length > 0) usage('skein txn reads the transaction from standard input: see skein help txn')
  const input = await readInputText('a transaction from standard input: see skein help txn')
  if (input.trim() === '') usage('skein txn reads the transaction from standard input, which is empty')
  const request = parseTxn(input)
  const response = await client.txn(request)
  if (output.json) output.object({ revision: response.header?.revision, ...txnJson(response) })
  else {
    output.print(response.succeeded ? 'SUCCESS' : 'FAILURE')
    for (const op of response.responses) for (const line of showOp(op, output)) output.print(line)
  }
  return EXIT.ok
}

export function rangeOf(command: string, parsed: Parsed): { key: Uint8Array; rangeEnd: Uint8Array } {
  const [key, end, ...rest] = parsed.positionals
  if (key === undefined || rest.length > 0) usage(`usage: ${commandName()} ${command} KEY [END]`)
  if (command === 'del' || command === 'undo') checkWrittenRange(command, parsed)
  const prefix = parsed.flag('prefix')
  const fromKey = parsed.flag('from-key')
  if ([prefix, fromKey, end !== undefined].filter(Boolean).length > 1) {
    usage('--prefix, --from-key and END cannot be used together')
  }
  if (key === '' && !prefix && !fromKey) usage('KEY must not be empty; for all keys, write: "" --prefix')
  const bytes = keyOf(key, parsed)
  if (prefix) return { key: bytes.length === 0 ? ZERO : bytes, rangeEnd: prefixEnd(bytes) }
  if (fromKey) return { key: bytes.length === 0 ? ZERO : bytes, rangeEnd: ZERO }
  return { key: bytes, rangeEnd: end === undefined ? EMPTY : keyOf(end, parsed) }
}

/** Rejects typos that would make a command delete or overwrite the wrong keys. */
function checkWrittenRange(command: string, parsed: Parsed): void {
  const { positionals, literals } = parsed
  // Without this check, the misspelt `skein del --from_key a` would delete the key range from "--from_key" to "a".
  const misspelt = positionals.slice(0, positionals.length - literals).find((word) => /^(?:--|[–—])\p{L}/u.test(word))
  if (positionals.length > 1 && misspelt !== undefined)
    usage(`skein ${command} has no option ${misspelt}; write -- before a KEY or END that looks like one`)
  if (parsed.text('space') === '') usage('--space must not be empty; for the space default, write: --space default')
}

export function keyOf(word: string, parsed: Parsed): Uint8Array {
  if (!parsed.flag('hex')) return utf8(word)
  return fromHex(word) ?? usage(`--hex needs an even number of hex digits, not ${JSON.stringify(word)}`)
}

const ZERO = new Uint8Array(1)

function choice(parsed: Parsed, name: string, choices: Readonly<Record<string, number>>): number | undefined {
  const value = parsed.text(name)
  if (value === undefined) return undefined
  const chosen = choices[value.toLowerCase()]
  return chosen ?? usage(`--${name} must be one of ${Object.keys(choices).join(', ')}, not ${JSON.stringify(value)}`)
}

/** Formats bytes as text, or as hex if they are not UTF-8. Escapes control characters only on a terminal. */
export function show(bytes: Uint8Array, output: Output): string {
  const readable = strictText(bytes) ?? `0x${toHex(bytes)}`
  return output.terminal ? printable(readable) : readable
}

export function keyValueJson(kv: KeyValue): Record<string, unknown> {
  return {
    key: text(kv.key),
    value: text(kv.value),
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    ...(kv.lease !== 0n && { lease: kv.lease }),
    // A key or value that is not valid UTF-8 is also given in hex, because its text has replacement characters.
    ...(strictText(kv.value) === undefined && { valueHex: toHex(kv.value) }),
    ...(strictText(kv.key) === undefined && { keyHex: toHex(kv.key) }),
  }
}

function txnJson(response: TxnResponse): Record<string, unknown> {
  return { succeeded: response.succeeded, responses: response.responses.map(opJson) }
}

function opJson(op: ResponseOp): Record<string, unknown> {
  switch (op.type) {
    case 'range':
      return { type: 'range', count: op.range.count, kvs: op.range.kvs.map(keyValueJson) }
    case 'put':
      return { type: 'put', ...(op.put.prevKv && { prev: keyValueJson(op.put.prevKv) }) }
    case 'deleteRange':
      return {
        type: 'deleteRange',
        deleted: op.deleteRange.deleted,
        ...(op.deleteRange.prevKvs.length > 0 && { prev: op.deleteRange.prevKvs.map(keyValueJson) }),
      }
    case 'txn':
      return { type: 'txn', ...txnJson(op.txn) }
    case 'take':
      return { type: 'take', jobs: op.take.jobs.length }
    case 'enqueue':
    case 'packed':
      return { type: op.type }
    default:
      return op satisfies never
  }
}

function showOp(op: ResponseOp, output: Output): string[] {
  const pairs = (kvs: readonly KeyValue[]): string[] =>
    kvs.flatMap((kv) => [show(kv.key, output), show(kv.value, output)])
  switch (op.type) {
    case 'range':
      // A range response with a count but no keys comes from `--count-only`: print the count.
      return op.range.kvs.length === 0 && op.range.count > 0
        ? ['', String(op.range.count)]
        : ['', ...pairs(op.range.kvs)]
    case 'put':
      return ['', 'OK', ...pairs(op.put.prevKv === undefined ? [] : [op.put.prevKv])]
    case 'deleteRange':
      return ['', String(op.deleteRange.deleted), ...pairs(op.deleteRange.prevKvs)]
    case 'txn':
      return [
        '',
        op.txn.succeeded ? 'SUCCESS' : 'FAILURE',
        ...op.txn.responses.flatMap((inner) => showOp(inner, output)),
      ]
    case 'take':
      return ['', String(op.take.jobs.length)]
    case 'enqueue':
    case 'packed':
      return ['', 'OK']
    default:
      return op satisfies never
  }
}
