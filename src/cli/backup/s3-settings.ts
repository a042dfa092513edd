/**
 * Resolves the endpoint, region and credentials of an S3 backup target, from options and AWS's environment variables.
 * Secrets are never options, because `ps` shows those.
 */
import type { Signer } from '../../objects/s3/index.ts'
import { variable, type Variables } from '../../platform/world/node/index.ts'
import { usage } from '../exit.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'
import { readPemFile } from '../option-files.ts'
import { accessKeyOf, headerText } from './aws-credentials.ts'

export const S3_OPTIONS: OptionSpecs = {
  'endpoint-url': option('URL', 'S3 endpoint of s3://BUCKET/PREFIX (default: AWS_ENDPOINT_URL, else AWS)'),
  region: option('NAME', 'S3 region (default: AWS_REGION, else us-east-1 for endpoints other than AWS)'),
  'access-key-file': option(
    'FILE',
    'S3 credentials in the format of ~/.aws/credentials (default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, else that file)',
  ),
}

const SCHEME = 's3://'

export const isBucket = (location: string): boolean => location.startsWith(SCHEME)

export type S3Settings = {
  readonly url: URL
  readonly bucket: string
  readonly prefix: string
  readonly signer: Signer
  /** A CA bundle that replaces the default trust store. */
  readonly ca: string | undefined
}

export function settingsOf(
  location: string,
  parsed: Pick<Parsed, 'text'>,
  variables: Variables = process.env,
): S3Settings {
  /** The option's value, or else the first variable's, and which of them it is. */
  const setting = (name: string, ...names: readonly string[]): readonly [value: string | undefined, source: string] => {
    const source = parsed.text(name) === undefined ? names.find((name) => variable(name, variables)) : undefined
    return source === undefined ? [parsed.text(name), `--${name}`] : [variable(source, variables), source]
  }
  const [, bucket = '', path = ''] = /^s3:\/\/([^/]*)\/?([^]*)$/.exec(location) ?? []
  if (bucket === '') usage(`${JSON.stringify(location)} names no bucket: write s3://BUCKET or s3://BUCKET/PREFIX`)
  const prefix = path.replace(/\/*$/, '')
  const [address, addressSource] = setting('endpoint-url', 'AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL')
  const [region, regionSource] = setting('region', 'AWS_REGION', 'AWS_DEFAULT_REGION')
  if (region !== undefined) headerText(region, regionSource)
  // Require an endpoint or region, or a typo could send the backup to a stranger's bucket on AWS.
  if (address === undefined && region === undefined)
    usage(
      'the bucket’s endpoint is unknown. Give --endpoint-url URL or AWS_ENDPOINT_URL, or for AWS --region or AWS_REGION',
    )
  const bundle = variable('AWS_CA_BUNDLE', variables)
  return {
    url: urlOf(
      address ?? `https://s3.${region}.amazonaws.com${region?.startsWith('cn-') === true ? '.cn' : ''}`,
      address === undefined ? regionSource : addressSource,
    ),
    bucket,
    prefix: prefix === '' ? '' : `${prefix}/`,
    signer: { ...accessKeyOf(parsed.text('access-key-file'), variables), region: region ?? 'us-east-1' },
    ca: bundle === undefined ? undefined : readPemFile('ca', bundle, 'AWS_CA_BUNDLE'),
  }
}

function urlOf(address: string, source: string): URL {
  const url = URL.canParse(address) ? new URL(address) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.pathname !== '/')
    return usage(
      `${source}: ${JSON.stringify(address)} is not the address of an S3 server: write http://HOST:PORT or https://HOST`,
    )
  return url
}
