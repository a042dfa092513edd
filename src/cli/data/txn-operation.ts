/** Parses one operation of a transaction, with the flags of etcdctl's `put`, `get` and `del`. */
import { EMPTY, text } from '../../platform/base/index.ts'
import { PUT_DEFAULTS, RANGE_DEFAULTS, SORT_ORDER, SORT_TARGET, type RequestOp } from '../../protocol/etcd/index.ts'
import { usage } from '../exit.ts'
import { leaseIdOf } from './lease-id.ts'
import { prefixEnd } from '../../client/index.ts'
import { unquote, wordsOf } from './txn-tokenizer.ts'

const FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ['put', ['lease', 'prev-kv', 'ignore-value', 'ignore-lease']],
  ['get', ['prefix', 'from-key', 'limit', 'rev', 'order', 'sort-by', 'consistency', 'keys-only', 'count-only']],
  ['del', ['prefix', 'from-key', 'prev-kv']],
])
const WITH_VALUE: readonly string[] = ['lease', 'limit', 'rev', 'order', 'sort-by', 'consistency']
const BOOLEAN = { true: true, t: true, 1: true, false: false, f: false, 0: false } as const
const SORT_BY = {
  key: SORT_TARGET.key,
  version: SORT_TARGET.version,
  create: SORT_TARGET.create,
  modify: SORT_TARGET.mod,
  value: SORT_TARGET.value,
} as const
const ZERO = new Uint8Array(1)

type OperationLine = {
  readonly verb: string
  readonly args: readonly Uint8Array[]
  readonly flags: ReadonlyMap<string, string>
  readonly reject: (reason: string) => never
}

export function parseOperation(source: string): RequestOp {
  const line = splitLine(source)
  const [key = EMPTY, value] = line.args
  const isSet = (name: string): boolean => choice(line, name, BOOLEAN) ?? false
  if (line.verb === 'del')
    return { type: 'deleteRange', deleteRange: { ...intervalOf(line), prevKv: isSet('prev-kv') } }
  if (line.verb === 'get') {
    if (isSet('keys-only') && isSet('count-only')) line.reject('--keys-only and --count-only cannot be used together')
    const range = {
      ...RANGE_DEFAULTS,
      ...intervalOf(line),
      limit: wholeNumber(line, 'limit'),
      revision: wholeNumber(line, 'rev'),
      sortOrder: choice(line, 'order', { ascend: SORT_ORDER.ascend, descend: SORT_ORDER.descend }) ?? SORT_ORDER.none,
      sortTarget: choice(line, 'sort-by', SORT_BY) ?? SORT_TARGET.key,
      serializable: choice(line, 'consistency', { l: false, s: true }) ?? false,
      keysOnly: isSet('keys-only'),
      countOnly: isSet('count-only'),
    }
    return { type: 'range', range }
  }
  const ignoreValue = isSet('ignore-value')
  if (key.length === 0) line.reject('the key must not be empty')
  if (value === undefined && !ignoreValue) usage(`${JSON.stringify(source)} has no value`)
  if (value !== undefined && ignoreValue) line.reject('--ignore-value takes no value')
  const id = line.flags.get('lease') ?? '0'
  const lease = /^0+$/.test(id) ? 0n : leaseIdOf(id)
  return {
    type: 'put',
    put: {
      ...PUT_DEFAULTS,
      key,
      value: value ?? EMPTY,
      lease,
      prevKv: isSet('prev-kv'),
      ignoreValue,
      ignoreLease: isSet('ignore-lease'),
    },
  }
}

function splitLine(source: string): OperationLine {
  const reject = (reason: string): never => usage(`${JSON.stringify(source)} is not an operation: ${reason}`)
  const [first = '', ...words] = wordsOf(source)
  const verb = text(unquote(first))
  const allowedFlags = FLAGS.get(verb) ?? reject('write put KEY VALUE, get KEY or del KEY')
  const args: Uint8Array[] = []
  const flags = new Map<string, string>()
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const bytes = unquote(word)
    const [, name = '', inline] = /^--([^=]*)(?:=(.*))?$/s.exec(text(bytes)) ?? []
    if (word === '--') args.push(...words.splice(0).map(unquote))
    else if (!word.startsWith('--')) {
      // Reject a quoted flag such as "--prefix": this parser would read it as a key, but etcdctl as a flag.
      if (verb !== 'put' && args.length > 0 && allowedFlags.includes(name))
        reject(`write the flag ${word} without quotes, or a key after --`)
      args.push(bytes)
    } else if (!allowedFlags.includes(name))
      reject(`${verb} takes ${allowedFlags.map((flag) => `--${flag}`).join(', ')}`)
    else if (inline !== undefined || !WITH_VALUE.includes(name)) flags.set(name, inline ?? 'true')
    else flags.set(name, text(unquote(words.shift() ?? reject(`--${name} needs a value`))))
  }
  if (args.length === 0 || args.length > 2)
    reject(`write ${verb} ${verb === 'put' ? 'KEY VALUE' : 'KEY [END]'}, and quote words with spaces`)
  return { verb, args, flags, reject }
}

function intervalOf(line: OperationLine): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const [key = EMPTY, end] = line.args
  const [prefix, fromKey] = ['prefix', 'from-key'].map((name) => choice(line, name, BOOLEAN) ?? false)
  if ([prefix, fromKey, end !== undefined].filter(Boolean).length > 1)
    line.reject('--prefix, --from-key and END cannot be used together')
  if (prefix || fromKey) return { key: key.length === 0 ? ZERO : key, rangeEnd: prefix ? prefixEnd(key) : ZERO }
  if (key.length === 0) line.reject('the key must not be empty; for all keys, write "" --prefix')
  return { key, rangeEnd: end ?? EMPTY }
}

function choice<T>(
  { flags, reject }: OperationLine,
  name: string,
  choices: Readonly<Record<string, T>>,
): T | undefined {
  const value = flags.get(name)?.toLowerCase()
  if (value === undefined) return undefined
  return Object.hasOwn(choices, value)
    ? choices[value]
    : reject(`--${name} must be one of ${Object.keys(choices).join(', ')}`)
}

/** Parses a numeric flag's value. Rejects leading zeros, which etcdctl (Go) would read as octal. */
function wholeNumber({ flags, reject }: OperationLine, name: string): number {
  const value = flags.get(name) ?? '0'
  return /^(?:0|[1-9]\d{0,14})$/.test(value) ? Number(value) : reject(`--${name} takes a whole number`)
}
