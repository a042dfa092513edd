/**
 * Finds out how to reach the bucket that a person names as the place of backups. The address, the region and the keys
 * come from the variables that AWS' own programs know. A secret is never an option, because everybody on the machine
 * can read the options of a running command.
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
  'endpoint-url': option('URL', 'S3 endpoint of backups in s3://BUCKET/PREFIX (default: AWS_ENDPOINT_URL, else AWS)'),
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
  /** Authorities that are trusted instead of the usual ones. */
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
  // Without any of both, a typing error would send a backup to somebody else's bucket at AWS.
  if (address === undefined && region === undefined)
    usage('where is the bucket? Give --endpoint-url URL or AWS_ENDPOINT_URL, or for AWS --region or AWS_REGION')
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
    return usage(`${JSON.stringify(address)} is no address of an S3 server: write http://HOST:PORT or https://HOST`)
  return url
}

function keyOf(file: string | undefined, named: (...names: readonly string[]) => string | undefined): Signer {
  const [id, secret, token] = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'].map((name) =>
    named(name),
  )
  if (file === undefined && id !== undefined && secret !== undefined) return { id, secret, ...(token && { token }) }
  const path = file ?? named('AWS_SHARED_CREDENTIALS_FILE')
  const text = path === undefined ? usualFile() : readOptionFile(path, '--access-key-file')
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

function usualFile(): string {
  try {
    return fileText(readFileSync(join(homedir(), '.aws', 'credentials')))
  } catch {
    return ''
  }
}

/** Returns the settings below `[name]`. */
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
