/** Validates fault parameters, so that errors in a hand-written plan are reported before the run. */

export interface Field {
  /** Describes the parameter's valid values, completing the error message "must be …". */
  readonly is: string
  readonly accepts: (value: unknown) => boolean
}

/** Describes every parameter of one kind of fault. */
export type Fields<Params> = { readonly [Name in keyof Params]-?: Field }

/** Upper bound on a fault's server indexes and list lengths. No scenario has this many servers. */
const MAX_TARGETS = 100

export const FLAG: Field = { is: 'true or false', accepts: (value) => typeof value === 'boolean' }

export const TARGET: Field = { is: 'the index of a server (0 for the first), "leader" or "there"', accepts: isTarget }

export const TARGETS: Field = listOf(TARGET)

/** Accepts numbers from `least` to `most`, both included. */
export function numberFrom(least: number, most: number): Field {
  const accepts = (value: unknown): boolean => typeof value === 'number' && value >= least && value <= most
  return { is: `a number from ${least} to ${most}`, accepts }
}

/** Accepts whole numbers from `least` to `most`, both included. */
export function integerFrom(least: number, most: number): Field {
  const accepts = (value: unknown): boolean => Number.isInteger(value) && numberFrom(least, most).accepts(value)
  return { is: `a whole number from ${least} to ${most}`, accepts }
}

export function oneOf(...choices: readonly string[]): Field {
  return {
    is: `one of ${choices.map((choice) => JSON.stringify(choice)).join(', ')}`,
    accepts: (value) => choices.includes(value as string),
  }
}

export function listOf(item: Field): Field {
  return {
    is: `a list of 1 to ${MAX_TARGETS}, each ${item.is}`,
    accepts: (value) =>
      Array.isArray(value) &&
      value.length > 0 &&
      value.length <= MAX_TARGETS &&
      (value as readonly unknown[]).every((one) => item.accepts(one)),
  }
}

export function either(one: Field, other: Field): Field {
  return { is: `${one.is}, or ${other.is}`, accepts: (value) => one.accepts(value) || other.accepts(value) }
}

/** Makes a fault parameter optional, so that plans saved before it existed stay valid. */
export function maybe(field: Field): Field {
  return { is: field.is, accepts: (value) => value === undefined || field.accepts(value) }
}

/** Validates a fault's parameters. Returns an error message, or undefined if they are valid. */
export function validateParams(fields: Readonly<Record<string, Field>>, params: object): string | undefined {
  const given = new Map<string, unknown>(Object.entries(params))
  for (const [name, { is, accepts }] of Object.entries(fields)) {
    const value = given.get(name)
    if (!accepts(value)) return `${name} must be ${is}, not ${JSON.stringify(value)}`
    given.delete(name)
  }
  const [unknown] = given.keys()
  return unknown === undefined ? undefined : `there is no ${JSON.stringify(unknown)}`
}

function isTarget(value: unknown): boolean {
  if (value === 'leader' || value === 'there') return true
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) < MAX_TARGETS
}
