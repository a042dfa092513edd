/**
 * Turns recorded operations into model calls per object. Failed ones are dropped; indeterminate ones stay open forever.
 */
import { type Dialect, isMismatch } from './dialects.ts'
import { printEdn } from './edn.ts'
import type { RegisterAnswer, RegisterCall, TextAnswer, TextCall } from './model.ts'
import { argumentsOf, type Recorded } from './operations.ts'
import type { Timed } from './search.ts'
import { HistoryParseError } from './parse-error.ts'

/** An operation with its process and its line numbers in the history file. */
export type LocatedOperation<Call, Answer> = Timed<Call, Answer> & Pick<Recorded, 'process' | 'line' | 'endLine'>
/** A history's operations in order of completion, grouped by key in EDN (the empty string if there is no key). */
export type Objects<Call, Answer> = ReadonlyMap<string, readonly LocatedOperation<Call, Answer>[]>

/**
 * Translates a recorded operation to a model's call and response; undefined if it constrains nothing. Throws
 * `HistoryParseError`.
 */
type Read<Call, Answer> = (
  recorded: Recorded,
) => { readonly call: Call; readonly answer: Answer | undefined } | undefined

/** Groups register operations by key. Throws `HistoryParseError`. */
export function registersOf(recorded: Iterable<Recorded>, dialect: Dialect): Objects<RegisterCall, RegisterAnswer> {
  return collect(recorded, (one) => registerOperation(one, dialect))
}

/** Groups get, put and append operations by key. Throws `HistoryParseError`. */
export function textsOf(recorded: Iterable<Recorded>): Objects<TextCall, TextAnswer> {
  return collect(recorded, textOperation)
}

function collect<Call, Answer>(recorded: Iterable<Recorded>, read: Read<Call, Answer>): Objects<Call, Answer> {
  const objects = new Map<string, LocatedOperation<Call, Answer>[]>()
  for (const one of recorded) {
    const found = read(one)
    if (found === undefined) continue
    const { call, answer } = found
    const { process, invoked, line, endLine } = one
    const completed = answer === undefined ? Number.POSITIVE_INFINITY : one.completed
    const key = one.key === undefined ? '' : printEdn(one.key)
    const list = objects.get(key)
    // Keep each operation's record small: a history may have a million operations.
    const placed = { call, answer, invoked, completed, process, line, endLine }
    if (list === undefined) objects.set(key, [placed])
    else list.push(placed)
  }
  return objects
}

const READ: RegisterCall = { type: 'read' }
const DELETE: RegisterCall = { type: 'delete' }
const WRITTEN: RegisterAnswer = { type: 'write' }

function registerOperation(one: Recorded, dialect: Dialect): ReturnType<Read<RegisterCall, RegisterAnswer>> {
  const { f, response: said, end, line } = one
  switch (f) {
    case 'read':
      if (end !== 'ok' || (said.kind === 'nil' && dialect.readOfNil === 'unknown')) return undefined
      return { call: READ, answer: { type: 'read', value: printEdn(said) } }
    case 'write':
      if (end === 'fail') return undefined
      return { call: { type: 'write', value: printEdn(argumentsOf(one)) }, answer: end === 'ok' ? WRITTEN : undefined }
    case 'cas': {
      // A boolean response says whether the swap happened. Any other response echoes the request.
      const request = said.kind === 'boolean' ? one.request : argumentsOf(one)
      const [expected, value, ...more] = request.kind === 'vector' || request.kind === 'list' ? request.items : []
      if (expected === undefined || value === undefined || more.length > 0)
        throw new HistoryParseError(line, 'a :cas asks for [EXPECTED NEW]')
      const call: RegisterCall = { type: 'cas', expected: printEdn(expected), value: printEdn(value) }
      if (end === 'info') return { call, answer: undefined }
      if (isMismatch(end, said, request, dialect)) return { call, answer: { type: 'cas', swapped: false } }
      return end === 'ok' ? { call, answer: { type: 'cas', swapped: true } } : undefined
    }
    case 'delete':
      if (end === 'fail') return undefined
      if (end === 'info') return { call: DELETE, answer: undefined }
      return { call: DELETE, answer: { type: 'delete', deleted: said.kind === 'boolean' ? said.value : undefined } }
    default:
      throw new HistoryParseError(line, `:${f} is not one of :read, :write, :cas, :delete`)
  }
}

function textOperation(one: Recorded): ReturnType<Read<TextCall, TextAnswer>> {
  const { f, response: said, end, line, endLine } = one
  if (f === 'get') {
    if (end !== 'ok') return undefined
    if (said.kind !== 'string') throw new HistoryParseError(endLine, 'a :get answers a string')
    return { call: { type: 'get' }, answer: { value: said.text } }
  }
  if (f !== 'put' && f !== 'append') throw new HistoryParseError(line, `:${f} is not one of :get, :put, :append`)
  const request = argumentsOf(one)
  if (request.kind !== 'string') throw new HistoryParseError(line, `a :${f} asks for a string`)
  if (end === 'fail') return undefined
  return { call: { type: f, value: request.text }, answer: end === 'ok' ? {} : undefined }
}
