/** Finds the access key for S3 in AWS's environment variables, or in a file like `~/.aws/credentials`. */
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Signer } from '../../../objects/s3/index.ts'
import { plainText, refuse, unquoted } from '../../../platform/base/index.ts'
import { readOptionFile, variable, type Variables } from '../../../platform/world/node/index.ts'

const [ID_VARIABLE, SECRET_VARIABLE, TOKEN_VARIABLE] = [
  'AWS_ACCESS_KEY_ID',
  'AWS_SECRET_ACCESS_KEY',
  'AWS_SESSION_TOKEN',
] as const

/** `file` takes precedence over the variables. `advice` names the alternative to them, for the error of a missing key. */
export function accessKeyOf(file: string | undefined, variables: Variables, advice: string): Signer {
  const inEnvironment = (name: string): string | undefined => variable(name, variables)
  const environmentKey = file === undefined ? keyFrom(inEnvironment, (name) => name) : undefined
  if (environmentKey !== undefined) return environmentKey
  const shared = inEnvironment('AWS_SHARED_CREDENTIALS_FILE')?.replace(/^~(?=\/)/, homedir)
  const path = file ?? shared ?? join(homedir(), '.aws', 'credentials')
  const isRead = file !== undefined || shared !== undefined || existsSync(path)
  const source = file === undefined ? 'AWS_SHARED_CREDENTIALS_FILE' : '--access-key-file'
  const profile = inEnvironment('AWS_PROFILE') ?? inEnvironment('AWS_DEFAULT_PROFILE') ?? 'default'
  const fields = profileOf(isRead ? readOptionFile(path, source) : '', profile)
  const stored = keyFrom(
    (name) => fields.get(name),
    (name) => `${name.toLowerCase()} in ${path}`,
  )
  if (stored !== undefined) return stored
  const unset = [ID_VARIABLE, SECRET_VARIABLE].filter((name) => inEnvironment(name) === undefined)
  const missingFields = [ID_VARIABLE, SECRET_VARIABLE]
    .filter((name) => !fields.has(name))
    .map((name) => name.toLowerCase())
  const causes = [
    ...(file === undefined && unset.length === 1 ? [`${unset[0]} is not set`] : []),
    ...(isRead ? [`${path} has none for [${profile}], which needs ${missingFields.join(' and ')}`] : []),
  ]
  return refuse(
    'not-found',
    `there is no access key for the bucket${causes.length === 0 ? '' : `: ${causes.join(', and ')}`}`,
    `Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or ${advice}.`,
  )
}

function keyFrom(get: (name: string) => string | undefined, describe: (name: string) => string): Signer | undefined {
  const [id, secret, token] = [get(ID_VARIABLE), get(SECRET_VARIABLE), get(TOKEN_VARIABLE)]
  if (id === undefined || secret === undefined) return undefined
  return {
    id: headerText(id, describe(ID_VARIABLE)),
    secret,
    ...(token !== undefined && { token: headerText(token, describe(TOKEN_VARIABLE)) }),
  }
}

/** Rejects a value that cannot be sent in an HTTP header. The message leaves it out, because it may be a secret. */
export function headerText(value: string, source: string): string {
  const invalidCodePoint = /[^\x20-\x7E]/u.exec(value)?.[0].codePointAt(0)
  if (invalidCodePoint === undefined) return value
  const character = `U+${invalidCodePoint.toString(16).toUpperCase().padStart(4, '0')}`
  return refuse('invalid-request', `${source} has the character ${character}`, 'Enter it again, in printable ASCII.')
}

/** Returns a profile's fields by their names in upper case. Fields before the first section belong to `default`. */
function profileOf(text: string, profile: string): ReadonlyMap<string, string> {
  const fields = new Map<string, string>()
  let section = 'default'
  for (const line of plainText(text).split('\n')) {
    // A header without its closing bracket also ends a section, or another profile's key would be used.
    const header = /^\s*\[([^\]]*)/.exec(line)?.[1]?.trim()
    // `[profile NAME]` is the form of ~/.aws/config.
    if (header !== undefined) section = header === profile ? header : unquoted(header.replace(/^profile\s+/, ''))
    const [, name, rest = ''] = /^\s*(?:export\s+)?([\w-]+)\s*[=:](.*)$/.exec(line) ?? []
    // A comment begins after white space, so `#` and `;` may occur in a secret.
    const value =
      /^\s*(["'])(.*?)\1\s*(?:[#;].*)?$/.exec(rest)?.[2] ??
      rest
        .trim()
        .replace(/\s[#;].*/, '')
        .trim()
    if (section === profile && name !== undefined && value !== '') fields.set(name.toUpperCase(), value)
  }
  return fields
}
