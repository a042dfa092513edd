/** Validates multipart part numbers. */
import type { Result } from '../../../platform/base/index.ts'
import { ok } from '../../../platform/base/index.ts'
import type { Ask } from '../ask.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'

export const MOST_PARTS = 10_000

export function partNumberOf({ parameters }: Pick<Ask, 'parameters'>): Result<number, Problem> {
  const given = parameters.get('partNumber') ?? ''
  const number = /^\d{1,5}$/.test(given) ? Number(given) : 0
  if (number >= 1 && number <= MOST_PARTS) return ok(number)
  return problem('InvalidArgument', `The number of a part must be from 1 to ${MOST_PARTS}.`)
}
