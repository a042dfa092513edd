/** Validates endpoints. Surrounding whitespace is allowed, since they often come from a comma-separated variable. */
import { refuse } from '../../platform/base/index.ts'
import { addressProblem, type Address } from '../../platform/world/index.ts'

/** Returns the trimmed endpoint. Throws `invalid-request` unless it is `HOST:PORT`. */
export function checkedEndpoint(given: unknown): Address {
  const endpoint = typeof given === 'string' ? given.trim() : given
  const problem = schemeProblem(endpoint) ?? addressProblem(endpoint)
  if (problem !== undefined) refuse('invalid-request', problem)
  return endpoint as Address
}

function schemeProblem(endpoint: unknown): string | undefined {
  const [, scheme, address] = /^([a-z][a-z\d+.-]*):\/\/([^/]*)/i.exec(String(endpoint)) ?? []
  if (scheme === undefined || address === undefined) return undefined
  return `write ${address} instead of ${String(endpoint)}${scheme === 'https' ? ', and give `tls`' : ''}`
}
