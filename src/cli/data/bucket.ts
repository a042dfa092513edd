/** `skein bucket` and `skein access-key`: manage buckets and S3 credentials. */
import { formatQuotaUse, formatSize } from '../../ops/health/index.ts'
import { connectObjectBackup, type Client } from '../../client/index.ts'
import { objectQuotaOf } from '../../ops/restore/index.ts'
import { CLIENT_OPTIONS, withClient, type CommandSession } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { checkBucket } from './bucket-check.ts'
import type { CopyReport } from './bucket-copy.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table } from '../table.ts'
import { managePermissions } from '../permission-commands.ts'
import { SINCE_HELP } from '../since.ts'
import { changePublicAccess, publicPatterns } from './bucket-public.ts'
import { changeVersions, undelete } from './bucket-versions.ts'
import { requireBucket } from './require-bucket.ts'

export const ACCESS_KEY_OPTIONS: OptionSpecs = CLIENT_OPTIONS
export const BUCKET_OPTIONS: OptionSpecs = {
  ...CLIENT_OPTIONS,
  since: option('TIME', `restore objects deleted ${SINCE_HELP} (required with undelete)`),
  'dry-run': flag('undelete: only report what would be restored'),
  'allow-public': flag('undelete: include objects that were deleted before their prefix became public'),
  expired: flag('undelete: include objects that a lifecycle rule expired'),
  recursive: flag('ls, rm: all objects below the folder'),
  without: option('S1,S2', 'check: report what would be lost with these servers and their disks (default: none)'),
}

type Forms<Form extends string> = Readonly<Record<Form, string>>

const BUCKET_FORMS = {
  list: '',
  create: 'NAME',
  delete: 'NAME',
  ls: 'BUCKET[/FOLDER] [--recursive]',
  get: 'BUCKET/KEY [FILE|-]',
  put: 'FILE|- BUCKET[/KEY]',
  rm: 'BUCKET/KEY [--recursive]',
  open: 'NAME',
  copy: 'FOLDER BUCKET/PREFIX',
  users: 'NAME',
  allow: 'NAME USER read|readwrite',
  disallow: 'NAME USER',
  public: 'BUCKET[/PREFIX]',
  private: 'BUCKET[/PREFIX]',
  versions: 'NAME [30d|off]',
  undelete: 'BUCKET[/PREFIX]',
  check: '[BUCKET] [--without S1,S2]',
} as const
const KEY_FORMS = { list: '', create: '[USER]', revoke: 'ID' } as const

/** Returns the subcommand and its arguments. The first argument is `''` if there is none. */
function formOf<Form extends string>(
  command: string,
  forms: Forms<Form>,
  { positionals }: Parsed,
): [Form, string, ...string[]] {
  const [word, ...args] = positionals
  const [argument = '', ...extra] = args
  const form = Object.keys(forms).find((candidate): candidate is Form => candidate === word)
  if (form === undefined) usage(`usage: ${commandName()} ${command} ${Object.keys(forms).join(' | ')}`)
  const parameters = forms[form].split(' ').filter((parameter) => parameter !== '' && !parameter.startsWith('[--'))
  const requiredCount = parameters.filter((parameter) => !parameter.startsWith('[')).length
  if (args.length < requiredCount || args.length > parameters.length || args.includes(''))
    usage(`usage: ${commandName()} ${command} ${form} ${forms[form]}`.trimEnd())
  return [form, argument, ...extra]
}

export function bucket(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals[0] === 'check') return checkBucket(parsed, output)
  if (parsed.text('without') !== undefined) usage('--without can only be used with skein bucket check')
  const [form, name, location = '', permission = ''] = formOf('bucket', BUCKET_FORMS, parsed)
  const isRecursive = parsed.flag('recursive')
  if (isRecursive && form !== 'ls' && form !== 'rm') usage('--recursive can only be used with skein bucket ls and rm')
  // Reject the options of `undelete` elsewhere: `bucket rm` would ignore --dry-run or --since and really delete
  // objects.
  const misplaced = ['dry-run', 'expired', 'allow-public', 'since'].find(
    (candidate) => parsed.flag(candidate) || parsed.text(candidate) !== undefined,
  )
  if (misplaced !== undefined && !['undelete', 'list', 'ls', 'users'].includes(form))
    usage(`--${misplaced} can only be used with skein bucket undelete`)
  return withClient(parsed, async (client, session) => {
    if (form === 'list') await listBuckets(client, output)
    else if (form === 'copy') return copyTo(client, { directory: name, place: location }, output)
    else if (form === 'ls' || form === 'get' || form === 'put' || form === 'rm') {
      const { getObject, listObjects, removeObjects, putObject } = await import('./bucket-objects.ts')
      await requireBucket(client, (form === 'put' ? location : name).split('/', 1)[0] ?? '')
      if (form === 'ls') return listObjects(client, name, isRecursive, output)
      if (form === 'get') return getObject(client, name, location, output)
      if (form === 'put') return putObject(client, name, location, output)
      return removeObjects(client, name, isRecursive, output)
    } else if (form === 'users' || form === 'allow' || form === 'disallow') {
      const shared = { kind: 'bucket', name, permissions: ['read', 'readwrite'], calls: client.buckets } as const
      await managePermissions(form, shared, [location, permission], output)
    } else if (form === 'open') return openRestored(name, session, output)
    else if (form === 'public' || form === 'private')
      await changePublicAccess(client, session, { form, place: name }, output)
    else if (form === 'versions') await changeVersions(client, name, location, output)
    else if (form === 'undelete') return undelete(client, name, parsed, output)
    else if (form === 'create') {
      await client.buckets.create(name)
      if (output.json) output.object({ event: 'created', name })
      else output.print(`${name} exists. S3 clients need an access key: ${commandName()} access-key create`)
    } else {
      await requireBucket(client, name)
      await client.buckets.delete(name)
      if (output.json) output.object({ event: 'deleted', name })
      else output.print(`${name} is deleted.`)
    }
    return EXIT.ok
  })
}

/** `skein bucket open`: allows access to a bucket that an interrupted restore left locked, if it cannot be resumed. */
async function openRestored(
  name: string,
  { world, endpoints, options }: CommandSession,
  output: Output,
): Promise<number> {
  const calls = connectObjectBackup(world, { ...options, endpoints: endpoints.addresses })
  try {
    const noGrants = { record: new Uint8Array(0), readers: [], writers: [] }
    const { isNew } = await calls.restoreBucket({ bucket: name, ...noGrants, opens: true })
    if (!isNew)
      refuse('not-found', `no bucket ${name} is blocked by an unfinished restore`, 'See all: skein bucket list')
    if (output.json) output.object({ event: 'opened', name })
    else output.print(`${name} can be used, with the objects that were restored.`)
    return EXIT.ok
  } finally {
    calls.close()
  }
}

type CopyPaths = { readonly directory: string; readonly place: string }

async function copyTo(client: Client, { directory, place: location }: CopyPaths, output: Output): Promise<number> {
  const [name = ''] = location.split('/', 1)
  await requireBucket(client, name)
  const { copyFiles } = await import('./bucket-copy.ts')
  const copied = await copyFiles(directory, { bucket: client.bucket(name), folder: location.slice(name.length + 1) })
  if (output.json) output.object({ event: 'copied', ...copied })
  else for (const line of describeCopy(copied, location)) output.print(line)
  return copied.failed.length === 0 ? EXIT.ok : EXIT.refused
}

/**
 * Summarises a directory upload. Lists every file that failed, because the user may delete the source directory next.
 */
function describeCopy({ files, bytes, leftOut, failed }: CopyReport, location: string): readonly string[] {
  return [
    `${files === 1 ? '1 file' : `${files} files`} with ${formatSize(bytes)} ${files === 1 ? 'is' : 'are'} in ${location}.`,
    ...(leftOut > 0 ? [`Links and special files that were not copied: ${leftOut}`] : []),
    ...(failed.length > 0 ? [`Files that could not be copied: ${failed.length}`] : []),
    ...failed.map(({ name, reason }) => `  ${inOneLine(name)}: ${inOneLine(reason)}`),
  ]
}

async function listBuckets(client: Client, output: Output): Promise<void> {
  const buckets = await client.buckets.list()
  const quota = await objectQuotaOf(client)
  if (output.json) return output.object({ buckets, ...(quota && { quota }) })
  const rows = buckets.map((info) => {
    const { name, createdMs, counts } = info
    const { objects, bytes, oldVersions, oldBytes } = counts ?? {}
    const usageText = (count: number | undefined, size: number = 0): string =>
      count === undefined ? '' : count === 0 ? '0' : `${count} (${formatSize(size)})`
    const cells = [
      name,
      dateOf(createdMs),
      usageText(objects, bytes),
      usageText(oldVersions, oldBytes),
      publicPatterns(info).join(' '),
    ]
    return { cells: cells.map((text) => ({ text })) }
  })
  const columns = [
    { title: 'BUCKET', leaveOut: 0 },
    { title: 'CREATED', leaveOut: 2 },
    { title: 'OBJECTS LAST NIGHT', leaveOut: 0 },
    { title: 'OLD VERSIONS', leaveOut: 1 },
    ...(buckets.some(({ publicPrefixes }) => publicPrefixes !== undefined) ? [{ title: 'PUBLIC', leaveOut: 0 }] : []),
  ]
  for (const line of table(output, columns, rows)) output.print(line)
  // Scripts read the table, one bucket a line.
  if (quota?.sizeBytes !== undefined)
    output.progress(`Object metadata: ${formatQuotaUse(quota.sizeBytes, quota.quotaBytes)}`)
}

export function accessKey(parsed: Parsed, output: Output): Promise<number> {
  const [form, word] = formOf('access-key', KEY_FORMS, parsed)
  return withClient(parsed, async (client, { endpoints, options }) => {
    if (form === 'create') {
      const key = await client.accessKeys.create(word === '' ? {} : { user: word })
      const urls = endpoints.addresses.map((address) => `${options.tls === undefined ? 'http' : 'https'}://${address}`)
      if (output.json) output.object({ ...key, endpoints: urls })
      else for (const line of describeKeyUsage(key, urls)) output.print(line)
    } else if (form === 'revoke') {
      const keys = await client.accessKeys.list()
      if (!keys.some((key) => key.id === word))
        refuse(
          'not-found',
          `there is no access key ${JSON.stringify(word)}`,
          `See all: ${commandName()} access-key list`,
        )
      await client.accessKeys.revoke(word)
      if (output.json) output.object({ event: 'revoked', id: word })
      else output.print(`${word} is revoked.`)
    } else {
      const keys = await client.accessKeys.list()
      if (output.json) output.object({ accessKeys: keys })
      const rows = keys.map(({ id, createdMs, user = '' }) => ({
        cells: [{ text: id }, { text: dateOf(createdMs) }, { text: user }],
      }))
      const columns = [
        { title: 'ACCESS KEY', leaveOut: 0 },
        { title: 'CREATED', leaveOut: 1 },
        { title: 'USER', leaveOut: 0 },
      ]
      if (!output.json) for (const line of table(output, columns, rows)) output.print(line)
    }
    return EXIT.ok
  })
}

const dateOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')

/** Formats an access key as the environment variables of the AWS CLI and SDKs, and as an rclone command. */
function describeKeyUsage(
  { id, secret }: { readonly id: string; readonly secret: string },
  urls: readonly string[],
): string[] {
  const [url = ''] = urls
  return [
    `export AWS_ACCESS_KEY_ID=${id}`,
    `export AWS_SECRET_ACCESS_KEY=${secret}`,
    `export AWS_ENDPOINT_URL=${url}`,
    'export AWS_REGION=us-east-1',
    '',
    'The secret is not shown again. Every server serves all buckets. For rclone:',
    `  rclone config create skein s3 provider=Other endpoint=${url} access_key_id=${id} secret_access_key=${secret}`,
  ]
}
