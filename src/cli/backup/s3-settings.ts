/**
 * Resolves the endpoint, region and credentials of an S3 backup target, from options and AWS's environment variables.
 * Secrets are never options, because `ps` shows those.
 */
import { readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Signer } from '../../objects/s3/index.ts'
import { fileText } from '../../platform/world/node/index.ts'
import { refuse, usage } from '../exit.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import { option } from '../options.ts'
import { readOptionFile } from '../client-session.ts'

export const S3_OPTIONS: OptionSpecs = {
  'endpoint-url': option('URL', 'S3 endpoint of s3://BUCKET/PREFIX (default: AWS_ENDPOINT_URL, else AWS)'),
  region: option('NAME', 'S3 region (default: AWS_REGION, else us-east-1 for endpoints other than AWS)'),
  'access-key-file': option(
    'FILE',
    'S3 credentials in the format of ~/.aws/credentials (default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, else that file)',
  ),
}

const SCHEME = 's3://'

export const isBucket = (place: string): boolean => place.startsWith(SCHEME)

export type S3Settings = {
  readonly url: URL
  readonly bucket: string
  readonly prefix: string
  readonly signer: Signer
  /** A CA bundle that replaces the default trust store. */
  readonly ca: string | undefined
}

type Variables = Readonly<Record<string, string | undefined>>

export function settingsOf(
  place: string,
  parsed: Pick<Parsed, 'text'>,
  variables: Variables = process.env,
): S3Settings {
  const named = (...names: readonly string[]): string | undefined =>
    names.map((name) => variables[name]).find((value) => value !== undefined && value !== '')
  const [, bucket = '', path = ''] = /^s3:\/\/([^/]*)\/?([^]*)$/.exec(place) ?? []
  if (bucket === '') usage(`${JSON.stringify(place)} names no bucket: write s3://BUCKET or s3://BUCKET/PREFIX`)
  const prefix = path.replace(/\/*$/, '')
  const address = parsed.text('endpoint-url') ?? named('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL')
  const region = parsed.text('region') ?? named('AWS_REGION', 'AWS_DEFAULT_REGION')
  // Require an endpoint or region, or a typo could send the backup to a stranger's bucket on AWS.
  if (address === undefined && region === undefined)
    usage(
      'the bucket’s endpoint is unknown. Give --endpoint-url URL or AWS_ENDPOINT_URL, or for AWS --region or AWS_REGION',
    )
  const bundle = named('AWS_CA_BUNDLE')
  return {
    url: urlOf(address ?? `https://s3.${region}.amazonaws.com${region?.startsWith('cn-') === true ? '.cn' : ''}`),
    bucket,
    prefix: prefix === '' ? '' : `${prefix}/`,
    signer: { ...keyOf(parsed.text('access-key-file'), named), region: region ?? 'us-east-1' },
    ca: bundle === undefined ? undefined : readOptionFile(bundle, 'AWS_CA_BUNDLE'),
  }
}

function urlOf(address: string): URL {
  const url = URL.canParse(address) ? new URL(address) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.pathname !== '/')
    return usage(
      `${JSON.stringify(address)} is not the address of an S3 server: write http://HOST:PORT or https://HOST`,
    )
  return url
}

function keyOf(file: string | undefined, named: (...names: readonly string[]) => string | undefined): Signer {
  const [id, secret, token] = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'].map((name) =>
    named(name),
  )
  if (file === undefined && id !== undefined && secret !== undefined) return { id, secret, ...(token && { token }) }
  const path = file ?? named('AWS_SHARED_CREDENTIALS_FILE')
  const text = path === undefined ? defaultCredentials() : readOptionFile(path, '--access-key-file')
  const profile = named('AWS_PROFILE') ?? 'default'
  const found = sectionOf(text, profile)
  const [ownId, ownSecret, ownToken] = ['id', 'secret', 'token'].map((name) => found.get(FIELDS[name] ?? ''))
  if (ownId !== undefined && ownSecret !== undefined)
    return { id: ownId, secret: ownSecret, ...(ownToken && { token: ownToken }) }
  const where = path === undefined ? '' : `: ${path} has none for [${profile}]`
  return refuse(
    'not-found',
    `there is no access key for the bucket${where}`,
    'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with --access-key-file.',
  )
}

const FIELDS: Readonly<Record<string, string>> = {
  id: 'aws_access_key_id',
  secret: 'aws_secret_access_key',
  token: 'aws_session_token',
}

function defaultCredentials(): string {
  try {
    return fileText(readFileSync(join(homedir(), '.aws', 'credentials')))
  } catch {
    return ''
  }
}

/** Returns the fields of the section `[name]` of an INI file, such as `~/.aws/credentials`. */
function sectionOf(text: string, name: string): ReadonlyMap<string, string> {
  const found = new Map<string, string>()
  let section = ''
  for (const line of text.split(/\r?\n/)) {
    section = /^\s*\[\s*([^\]]*?)\s*\]/.exec(line)?.[1] ?? section
    const [, field, value] = /^\s*([\w-]+)\s*=\s*(.*?)\s*$/.exec(line) ?? []
    if (section === name && field !== undefined && value !== undefined) found.set(field.toLowerCase(), value)
  }
  return found
}
