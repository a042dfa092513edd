/**
 * Parses a transaction in the format of `etcdctl txn`: comparisons, an empty line, the success operations, an empty
 * line, and the failure operations.
 *
 *   value("key") = "text"      mod("key") > "5"      create("key") = "0"      version("key") < "3"      lease("key") = "0"
 *   put key value      get key [end]      del key [end]      each with etcdctl's flags
 */
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, type Compare, type TxnRequest } from '../../protocol/etcd/index.ts'
import { usage } from '../exit.ts'
import { leaseIdOf } from './lease-id.ts'
import { parseOperation } from './txn-operation.ts'
import { QUOTED, unquote } from './txn-tokenizer.ts'

/**
 * Matches a comparison. Unlike in etcdctl, quotes are optional, but `>= 5` is not misread as `>` with the operand `=
 * 5`.
 */
const CONDITION = new RegExp(
  String.raw`^(\w+)\(\s*(${QUOTED}|\x60[^\x60]*\x60|.+?)\)\s*(=|!=|>|<)\s*([^\s=<>].*)$`,
  's',
)

const RESULTS: Readonly<Record<string, number>> = {
  '=': COMPARE_RESULT.equal,
  '!=': COMPARE_RESULT.notEqual,
  '>': COMPARE_RESULT.greater,
  '<': COMPARE_RESULT.less,
}

export function parseTxn(input: string): TxnRequest {
  const sections: string[][] = [[], [], []]
  let section = 0
  for (const raw of input.split('\n')) {
    const line = raw.trim()
    if (line === '') section++
    else (sections[section] ?? usage(`a transaction has three sections, but this has more: ${line}`)).push(line)
  }
  const [compares = [], success = [], failure = []] = sections
  return {
    compare: compares.map(parseCompare),
    success: success.map(parseOperation),
    failure: failure.map(parseOperation),
  }
}

function parseCompare(line: string): Compare {
  const match = CONDITION.exec(line)
  if (match === null) usage(`${JSON.stringify(line)} is not a condition such as value("key") = "text"`)
  const [, target = '', key = '', sign = '', operand = ''] = match
  const base = { key: unquoteOperand(key), rangeEnd: EMPTY, result: RESULTS[sign] as number }
  if (base.key.length === 0) usage(`${JSON.stringify(line)} is not a condition: the key must not be empty`)
  const value = unquoteOperand(operand)
  const number = (): number =>
    /^[+-]?\d+$/.test(text(value)) && Number.isSafeInteger(Number(text(value)))
      ? Number(text(value))
      : usage(`${target} must be compared with a number, not ${operand}`)
  switch (target) {
    case 'value':
    case 'val':
      return { ...base, target: COMPARE_TARGET.value, operand: { type: 'value', value } }
    case 'version':
    case 'ver':
      return { ...base, target: COMPARE_TARGET.version, operand: { type: 'version', revision: number() } }
    case 'create':
    case 'c':
      return { ...base, target: COMPARE_TARGET.create, operand: { type: 'create', revision: number() } }
    case 'mod':
    case 'm':
      return { ...base, target: COMPARE_TARGET.mod, operand: { type: 'mod', revision: number() } }
    case 'lease':
      return { ...base, target: COMPARE_TARGET.lease, operand: { type: 'lease', lease: leaseOf(text(value)) } }
    default:
      return usage(`${target} cannot be compared; value, version, create, mod and lease can`)
  }
}

/** As in etcdctl, a comparison's key and operand may also be Go raw strings, in backquotes. */
function unquoteOperand(word: string): Uint8Array {
  return /^`[^`]*`$/.test(word) ? utf8(word.slice(1, -1)) : unquote(word)
}

/**
 * Parses a lease id: hex as etcdctl prints it, but decimal if it has at most 15 digits and no letter, for
 * compatibility.
 */
function leaseOf(word: string): bigint {
  return /^(?:\d{1,15}|0+)$/.test(word) ? BigInt(word) : leaseIdOf(word)
}
