/** Checks the arguments of steps. A run may last for days, so a misspelt option is refused, not ignored. */
import { refuse, text, unknownOption, utf8 } from '../../../platform/base/index.ts'
import { inMilliseconds } from '../../base/durations.ts'
import { checkTypes } from '../../rpc/index.ts'

const MAX_NAME_BYTES = 200

export function checkName(name: unknown): void {
  const bytes = utf8(typeof name === 'string' ? name : '')
  // UTF-8 replaces a lone surrogate, so a replay would not find the step.
  if (bytes.length > 0 && bytes.length <= MAX_NAME_BYTES && text(bytes) === name) return
  const given = typeof name === 'string' ? JSON.stringify(name.slice(0, MAX_NAME_BYTES)) : `of type ${typeof name}`
  refuse('invalid-request', `a step’s first argument is its name, a text of 1 to ${MAX_NAME_BYTES} bytes, not ${given}`)
}

export function checkFunction(method: string, body: unknown): void {
  if (typeof body !== 'function') refuse('invalid-request', `${method} takes a function, not a promise or a value`)
}

/** Returns the options that are set, with times in milliseconds. */
export function optionsOf<Options extends object>(
  method: string,
  given: Options | undefined,
  names: readonly string[],
): Partial<Options> {
  if (given === undefined) return {}
  if (typeof given !== 'object' || given instanceof Promise)
    refuse('invalid-request', `the options of ${method} are an object`)
  const set = Object.fromEntries(
    Object.entries(given ?? {}).filter(([, value]) => value !== undefined && value !== null),
  )
  const problem = unknownOption(method, set, names)
  if (problem !== undefined) refuse('invalid-request', problem)
  const times = names.filter((name) => names.includes(`${name}Ms`))
  const options = inMilliseconds(set, times)
  const unitless = times.find((name) => name in options)
  if (unitless !== undefined)
    refuse('invalid-request', `${unitless} is a time such as '3d': use ${unitless}Ms for a number`)
  checkTypes(options)
  return options as Partial<Options>
}
