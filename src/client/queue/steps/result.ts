/** Turns a step's result into what a replay will read. Refuses what JSON would silently empty or change. */
import { messageOf, SkeinError, utf8 } from '../../../platform/base/index.ts'
import { isOperation, isUncommitted } from '../../keys/transaction.ts'
import { MAX_RESULT_BYTES } from '../results.ts'
import { mistake } from './errors.ts'

export function resultTooLarge(name: string): SkeinError {
  return mistake(
    `the result of the step ${name} exceeds ${MAX_RESULT_BYTES / 1024} KiB`,
    'Store large data elsewhere, and return its key.',
  )
}

export function asJson(name: string, result: unknown): unknown {
  if (result === undefined) return undefined
  const notJson = (why: string): SkeinError =>
    mistake(`the result of the step ${name} is not JSON: ${why}`, 'Return plain objects, arrays, strings and numbers.')
  function check(this: unknown, key: string, value: unknown): unknown {
    if (isOperation(value) || isUncommitted(value))
      throw mistake(`the step ${name} returned an operation`, 'Return step.transact((tx) => tx.do(operation)).')
    const isMethod = typeof value === 'function' && key !== '' && !Array.isArray(this)
    const isInvalidDate = value === null && (this as Record<string, unknown>)[key] instanceof Date
    const found = isMethod ? undefined : isInvalidDate ? 'an invalid date' : describeUnfaithful(value)
    if (found !== undefined) throw notJson(`${key === '' ? 'it' : `its field ${key}`} is ${found}`)
    return value
  }
  try {
    const json = JSON.stringify(result, check)
    if (utf8(json).length > MAX_RESULT_BYTES) throw resultTooLarge(name)
    return JSON.parse(json)
  } catch (error) {
    throw error instanceof SkeinError ? error : notJson(messageOf(error))
  }
}

function describeUnfaithful(value: unknown): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value)
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1)
  return ['Object', 'Array', 'String', 'Boolean', 'Null', 'Undefined'].includes(tag) ? undefined : `of type ${tag}`
}
