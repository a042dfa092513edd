/**
 * Converts between public prefixes and the one kind of bucket policy that is supported: `s3:GetObject` for everybody on
 * listed prefixes. Any other policy is rejected whole, because applying a part of it would narrow or widen access.
 * Source: AWS, "IAM JSON policy element reference".
 */
import { isWellFormedText, ok, utf8, type Result } from '../../../platform/base/index.ts'
import type { BucketPolicy } from '../../metadata/index.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { isJsonObject, readJsonObject, unknownMember } from '../json.ts'
import { MAX_KEY_BYTES } from '../request.ts'

/** The size limit of a bucket policy, as in S3. */
const MAX_POLICY_BYTES = 20_480
const TOO_LARGE = s3Error('MalformedPolicy', `The bucket policy exceeds the limit of ${MAX_POLICY_BYTES} bytes.`)
const VERSIONS: readonly unknown[] = ['2012-10-17', '2008-10-17', undefined]

const arnOf = (bucket: string): string => `arn:aws:s3:::${bucket}`

const unsupported = (reason: string): Result<never, S3Error> =>
  s3Error('MalformedPolicy', `${reason}. A policy can only allow s3:GetObject to "*" on arn:aws:s3:::BUCKET/PREFIX*.`)

/** A policy element is one value or a list of them. */
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [value])

const isOnly = (value: unknown, pattern: RegExp): boolean =>
  listOf(value).length > 0 && listOf(value).every((item) => typeof item === 'string' && pattern.test(item))

/** Parses the body of PutBucketPolicy. */
export function parsePolicy(bucket: string, document: Uint8Array): Result<BucketPolicy, S3Error> {
  if (document.length > MAX_POLICY_BYTES) return TOO_LARGE
  const policy = readJsonObject(document)
  if (policy === undefined) return s3Error('MalformedPolicy', 'The policy must be a JSON object without duplicates.')
  const unknown = unknownMember(policy, ['Version', 'Id', 'Statement'])
  if (unknown !== undefined) return unsupported(`The element ${JSON.stringify(unknown)} is not supported`)
  if (!VERSIONS.includes(policy['Version'])) return unsupported('The Version is not 2012-10-17')
  const prefixes: string[] = []
  for (const statement of listOf(policy['Statement'])) {
    const allowed = prefixesOfStatement(bucket, statement)
    if (!allowed.ok) return allowed
    prefixes.push(...allowed.value)
  }
  return prefixes.length === 0
    ? unsupported('The policy has no Statement')
    : ok({ prefixes: minimal(prefixes), document })
}

function prefixesOfStatement(bucket: string, statement: unknown): Result<readonly string[], S3Error> {
  if (!isJsonObject(statement)) return unsupported('A Statement is missing, or not an object')
  const unknown = unknownMember(statement, ['Sid', 'Effect', 'Principal', 'Action', 'Resource'])
  if (unknown !== undefined) return unsupported(`The element ${JSON.stringify(unknown)} is not supported`)
  if (statement['Effect'] !== 'Allow') return unsupported('An Effect is not Allow')
  if (!isAnonymousPrincipal(statement['Principal'])) return unsupported('A Principal is not "*"')
  if (!isOnly(statement['Action'], /^s3:GetObject$/i)) return unsupported('An Action is not s3:GetObject')
  // Tutorials often list the bucket itself as well. `s3:GetObject` grants nothing on it.
  const resources = listOf(statement['Resource'] ?? []).filter((resource) => resource !== arnOf(bucket))
  if (resources.length === 0) return unsupported('A Statement has no Resource that names objects')
  const start = `${arnOf(bucket)}/`
  const prefixes: string[] = []
  for (const resource of resources) {
    if (typeof resource !== 'string' || !resource.startsWith(start) || !resource.endsWith('*'))
      return unsupported(`The Resource ${JSON.stringify(resource)} is not a prefix of the bucket ${bucket}`)
    const prefix = resource.slice(start.length, -1)
    const valid = checkPrefix(prefix)
    if (!valid.ok) return valid
    prefixes.push(prefix)
  }
  return ok(prefixes)
}

function isAnonymousPrincipal(principal: unknown): boolean {
  if (!isJsonObject(principal)) return principal === '*'
  return unknownMember(principal, ['AWS']) === undefined && isOnly(principal['AWS'], /^\*$/)
}

/** Rejects a prefix that no key can have, or that a policy would read as a wildcard or a policy variable. */
export function checkPrefix(prefix: string): Result<void, S3Error> {
  if (!isWellFormedText(prefix) || utf8(prefix).length > MAX_KEY_BYTES)
    return s3Error('MalformedPolicy', `A prefix must be UTF-8 of at most ${MAX_KEY_BYTES} bytes.`)
  if (!/[*?]|\$\{/.test(prefix)) return ok()
  return s3Error('MalformedPolicy', `The prefix ${JSON.stringify(prefix)} has a wildcard (* or ?) or a variable.`)
}

/** Builds the policy that makes exactly these prefixes public. */
export function policyFor(bucket: string, requested: readonly string[]): Result<BucketPolicy, S3Error> {
  const prefixes = minimal(requested)
  const resources = prefixes.map((prefix) => `${arnOf(bucket)}/${prefix}*`)
  const statement = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: resources }
  const document = utf8(JSON.stringify({ Version: VERSIONS[0], Statement: [statement] }))
  return document.length > MAX_POLICY_BYTES ? TOO_LARGE : ok({ prefixes, document })
}

/** Sorts the prefixes, and drops those that a shorter one includes. */
function minimal(prefixes: readonly string[]): readonly string[] {
  const distinct: string[] = []
  for (const prefix of prefixes.toSorted()) {
    const previous = distinct.at(-1)
    if (previous === undefined || !prefix.startsWith(previous)) distinct.push(prefix)
  }
  return distinct
}
