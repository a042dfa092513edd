/** Resolves the endpoint and region of an S3 target, from its settings and AWS's environment variables. */
import { refuse } from '../../../platform/base/index.ts'
import { readPemFile, variable } from '../../../platform/world/node/index.ts'
import { fitsInHost } from '../../backup/index.ts'
import { headerText } from './aws-credentials.ts'
import { OPTION_NAMES, type TargetSettings } from './settings.ts'

const usage = (message: string): never => refuse('usage', message)

export type S3Settings = {
  readonly url: URL
  readonly bucket: string
  readonly prefix: string
  readonly region: string
  /** A CA bundle that replaces the default trust store. */
  readonly ca: string | undefined
}

export function s3SettingsOf(location: string, settings: TargetSettings): S3Settings {
  const { variables = process.env, names = OPTION_NAMES } = settings
  /** The setting's value, or else the first variable's, and which of them it is. */
  const setting = (
    name: 'endpoint' | 'region',
    ...fallbacks: readonly string[]
  ): readonly [value: string | undefined, source: string] => {
    const source = settings[name] === undefined ? fallbacks.find((one) => variable(one, variables)) : undefined
    return source === undefined ? [settings[name], names[name]] : [variable(source, variables), source]
  }
  const [, bucket = '', path = ''] = /^s3:\/\/([^/]*)\/?([^]*)$/.exec(location) ?? []
  if (bucket === '') usage(`${JSON.stringify(location)} names no bucket: write s3://BUCKET or s3://BUCKET/PREFIX`)
  const prefix = path.replace(/\/*$/, '')
  const [address, addressSource] = setting('endpoint', 'AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL')
  const [region, regionSource] = setting('region', 'AWS_REGION', 'AWS_DEFAULT_REGION')
  if (region !== undefined) headerText(region, regionSource)
  // Require an endpoint or region, or a typo could send the backup to a stranger's bucket on AWS.
  if (address === undefined && region === undefined)
    usage(
      `the bucket’s endpoint is unknown. Give ${names.endpoint.replace(/^--.*/, '$& URL')} or AWS_ENDPOINT_URL, or for AWS ${names.region} or AWS_REGION`,
    )
  const bundle = variable('AWS_CA_BUNDLE', variables)
  const url = urlOf(
    address ?? `https://s3.${region}.amazonaws.com${region?.startsWith('cn-') === true ? '.cn' : ''}`,
    address === undefined ? regionSource : addressSource,
  )
  const { addressing, credentials } = settings
  if (![undefined, 'path', 'virtual'].includes(addressing))
    usage(`${names.addressing} takes path or virtual, not ${JSON.stringify(addressing)}`)
  if (addressing === 'virtual' && !fitsInHost(bucket, url.host))
    usage(`${names.addressing} cannot be virtual, because ${bucket}.${url.hostname} is not a host name`)
  if (credentials !== undefined && typeof credentials !== 'function')
    usage('the option `credentials` must be a function, such as async () => ({ accessKeyId, secretAccessKey })')
  return {
    url,
    bucket,
    prefix: prefix === '' ? '' : `${prefix}/`,
    region: region ?? 'us-east-1',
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
