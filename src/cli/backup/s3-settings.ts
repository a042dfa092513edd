/** The options of an S3 backup target. Secrets are never options, because `ps` shows those. */
import type { SettingNames, TargetSettings } from '../../ops/node/targets/index.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'

export const S3_OPTIONS: OptionSpecs = {
  'endpoint-url': option('URL', 'S3 endpoint of s3://BUCKET/PREFIX (default: AWS_ENDPOINT_URL, else AWS)'),
  region: option('NAME', 'S3 region (default: AWS_REGION, else us-east-1 for endpoints other than AWS)'),
  'addressing-style': option(
    'path|virtual',
    'S3 requests name the bucket in the path or in the host (default: path, unless only virtual works)',
  ),
  'access-key-file': option(
    'FILE',
    'S3 credentials in the format of ~/.aws/credentials (default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, else that file)',
  ),
}

export { isBucketLocation as isBucket } from '../../platform/base/index.ts'

const FLAG_NAMES: SettingNames = {
  endpoint: '--endpoint-url',
  region: '--region',
  addressing: '--addressing-style',
  credentialsAdvice: 'name a file with --access-key-file',
}

export const settingsOf = (parsed: Pick<Parsed, 'text'>): TargetSettings => ({
  endpoint: parsed.text('endpoint-url'),
  region: parsed.text('region'),
  // Opening the target checks the value.
  addressing: parsed.text('addressing-style') as TargetSettings['addressing'],
  credentialsFile: parsed.text('access-key-file'),
  names: FLAG_NAMES,
})
