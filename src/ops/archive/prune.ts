/** Deletes what no moment of the retention needs. */
import type { MemberId } from '../../platform/base/index.ts'
import type { ArchivedChunk } from '../../protocol/wire/index.ts'
import { deleteMember, listMembers } from './mark.ts'
import { chunkOf, imageName, type ImageName, type Listed, type ServerArchive } from './server-archive.ts'

/** The last image before the retention, or the oldest one. An image from a clock that was set back does not count. */
export function oldestNeeded(images: readonly ImageName[], sinceMs: number): ImageName | undefined {
  return images.findLast(({ atMs }, at) => atMs <= sinceMs && atMs >= (images[at - 1]?.atMs ?? 0)) ?? images[0]
}

/** Manifests go first, so that a listed image is complete. Records go last: they show that a prune is unfinished. */
export async function prune(
  archive: ServerArchive,
  images: readonly ImageName[],
  sinceMs: number,
  isLive: (chunk: ArchivedChunk) => boolean,
): Promise<void> {
  const oldest = oldestNeeded(images, sinceMs)
  const [firstRecord] = await archive.list('log', 0, 1)
  if (oldest === undefined || firstRecord === undefined) return
  const expired = images.filter(({ number }) => number < oldest.number)
  if (expired.length === 0 && firstRecord.label >= oldest.number) return
  const inventory = await archive.inventory((await archive.manifest(oldest)).inventory)
  const isOlder = ({ label }: Listed): boolean => label < oldest.number
  const isGarbage = (listed: Listed): boolean => {
    const chunk = chunkOf(listed)
    return chunk.label <= oldest.number && inventory.get(chunk.path) !== chunk.label && !isLive(chunk)
  }
  const namesOf = (listed: readonly Listed[]): readonly string[] => listed.map(({ name }) => name)
  await archive.delete('images', expired.map(imageName))
  await archive.delete('pieces', namesOf((await archive.list('pieces')).filter(isOlder)))
  await archive.delete('chunks', namesOf((await archive.list('chunks')).filter(isGarbage)))
  const records = await archive.list('log', 0, Math.max(1, oldest.number - firstRecord.label))
  await archive.delete('log', namesOf(records.filter(isOlder)))
}

/** Deletes the archives of members that were removed before the retention. Every member may do this at once. */
export async function pruneMembers(
  own: ServerArchive,
  sinceMs: number,
  isRemoved: (member: MemberId) => boolean,
): Promise<void> {
  for (const archive of await listMembers(own.files)) {
    if (archive.name === own.name || !isRemoved(archive.member)) continue
    const [last] = (await archive.list('log')).slice(-1)
    const head = last && (await archive.record(last.label))
    if (head === undefined || head.state.atMs <= sinceMs) await deleteMember(archive)
  }
}
