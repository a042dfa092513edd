/** Lists, creates, deletes and opens buckets, and uploads a folder. */
import { formatQuotaUse, formatSize } from '../../ops/health/index.ts'
import { connectObjectBackup, type Client } from '../../client/index.ts'
import type { CommandSession } from '../client-session.ts'
import { EXIT, refuse } from '../exit.ts'
import type { CopyReport } from './bucket-copy.ts'
import { commandName } from '../command-name.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table } from '../table.ts'
import { publicPatterns } from './bucket-public.ts'
import { requireBucket } from './require-bucket.ts'

export async function createBucket(client: Client, name: string, output: Output): Promise<void> {
  await client.buckets.create(name)
  if (output.json) output.object({ event: 'created', name })
  else output.print(`The bucket ${name} is ready. S3 clients need an access key: ${commandName()} access-key create`)
}

export async function deleteBucket(client: Client, name: string, output: Output): Promise<void> {
  await requireBucket(client, name)
  await client.buckets.delete(name)
  if (output.json) output.object({ event: 'deleted', name })
  else output.print(`${name} is deleted.`)
}

/** `skein bucket open`: allows access to a bucket that an interrupted restore left locked, if it cannot be resumed. */
export async function openRestored(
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

type CopyPaths = { readonly directory: string; readonly place: string; readonly skipsSpecial: boolean }

export async function copyTo(
  client: Client,
  { directory, place: location, skipsSpecial }: CopyPaths,
  output: Output,
): Promise<number> {
  const [name = ''] = location.split('/', 1)
  const { copyFiles } = await import('./bucket-copy.ts')
  const copied = await copyFiles(
    directory,
    { bucket: client.bucket(name), folder: location.slice(name.length + 1) },
    skipsSpecial,
  )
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

export async function listBuckets(client: Client, output: Output): Promise<void> {
  const buckets = await client.buckets.list()
  const quota = await client.buckets.quota()
  if (output.json) return output.object({ buckets, quota })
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
  if (quota.sizeBytes !== undefined)
    output.progress(`Object metadata: ${formatQuotaUse(quota.sizeBytes, quota.quotaBytes)}`)
}

export const dateOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
