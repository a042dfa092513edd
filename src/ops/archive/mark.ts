/**
 * The files that say whose archive a target has. They are plain JSON, so that a wrong key is not taken for damage.
 *
 *     archive.json         `skein backup init` has marked the target
 *     archive-store.json   the store that uses it, and the id of its key
 *     members/NAME         a member of that store, whose archive is below servers/NAME/
 *
 * Any of them may be lost, so only a listing of servers/ shows that there is no archive.
 */
import { failure, refuse, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { release } from './reservation.ts'
import { ServerArchive } from './server-archive.ts'
import type { TargetFiles } from './target-files.ts'

const MARK = 'archive.json'
const STORE = 'archive-store.json'
const MEMBERS = 'members/'
const SERVERS = 'servers/'
/** Where `skein backup create` keeps its snapshots. */
const SNAPSHOTS = 'moments/'
const FORMAT = 1
const SERVER_NAME = /^[0-9a-f]{1,16}-[0-9a-f]{8}$/

/** Without `store`, its file is lost or damaged. The data still has the id, so the next writer puts it back. */
type Used = { readonly type: 'used'; readonly store: string | undefined; readonly keyId: string | undefined }
export type Mark = { readonly type: 'unmarked' | 'unused' } | Used

const jsonOf = (fields: object): Uint8Array => utf8(`${JSON.stringify({ format: FORMAT, ...fields })}\n`)

const checksumOf = ({ world }: TargetFiles, store: unknown, keyId: unknown): number =>
  world.checksum(utf8(JSON.stringify([store, keyId])))

export async function readMark(files: TargetFiles): Promise<Mark> {
  let stored = await files.getPlain(STORE)
  if (stored === undefined) {
    if ((await listArchives(files)).length === 0)
      return { type: (await files.getPlain(MARK)) === undefined ? 'unmarked' : 'unused' }
    // A store may have begun between the two requests.
    stored = await files.getPlain(STORE)
  }
  return (stored && parseStore(files, stored)) ?? { type: 'used', store: undefined, keyId: files.of.cipher?.keyId }
}

/** Undefined if it is damaged. */
function parseStore(files: TargetFiles, bytes: Uint8Array): Used | undefined {
  let fields: Partial<Record<string, unknown>>
  try {
    fields = Object(JSON.parse(text(bytes))) as typeof fields
  } catch {
    return undefined
  }
  const { format, store, keyId, checksum } = fields
  if (typeof format === 'number' && format > FORMAT)
    refuse('data-newer', `${files.of.location} has an archive of format ${format}; this version knows up to ${FORMAT}`)
  // The previous release writes no checksum.
  if (typeof store !== 'string' || (checksum !== undefined && checksum !== checksumOf(files, store, keyId)))
    return undefined
  return { type: 'used', store, keyId: typeof keyId === 'string' ? keyId : undefined }
}

/** Throws `invalid-request` unless the archive was written with the target's key, or both have none. */
export function requireKey({ of: { location, cipher } }: TargetFiles, { keyId }: Used): void {
  if (keyId === cipher?.keyId) return
  const hint = 'A target keeps one key, or none. To change it, give the store a new target.'
  if (cipher === undefined)
    refuse(
      'invalid-request',
      `the archive in ${location} is encrypted, but no key is given`,
      'Give its key as `backup.key`, or with --encryption-key-file.',
    )
  if (keyId === undefined)
    refuse('invalid-request', `the archive in ${location} is not encrypted, but a key is given`, hint)
  refuse(
    'invalid-request',
    `the archive in ${location} has the key ${keyId}, but the given key is ${cipher.keyId}`,
    hint,
  )
}

/** Throws `invalid-request` unless the target can keep two servers from writing one archive. */
export async function requireFencing(files: TargetFiles): Promise<void> {
  if (files.of.isSingleWriter || (await files.hasConditionalWrites())) return
  refuse(
    'invalid-request',
    `${files.of.location} has no conditional writes (If-None-Match), without which two servers could corrupt the archive`,
    'Use a provider that has them. If no two servers ever use this target at once, set `backup.singleWriter`: --backup-single-writer for skein server, --single-writer for skein backup.',
  )
}

async function requireNoSnapshots(files: TargetFiles): Promise<void> {
  if ((await files.list(SNAPSHOTS, { limit: 1 })).length === 0) return
  const hint = 'Give continuous backup a directory or prefix of its own.'
  refuse('invalid-request', `${files.of.location} has the snapshots of \`skein backup create\``, hint)
}

/** Writes the store's id into the mark. Throws `data-mismatch` if another store was first. */
export async function useMark(archive: ServerArchive, store: string, isAlone: boolean): Promise<'created' | 'found'> {
  const { files } = archive
  const keyId = files.of.cipher?.keyId
  const content = jsonOf({ store, keyId, checksum: checksumOf(files, store, keyId) })
  let mark = await readMark(files)
  const isNew = mark.type !== 'used'
  while (mark.type !== 'used' || mark.store === undefined) {
    if (mark.type === 'used') await requireOwnArchive(archive, isAlone)
    else await requireNoSnapshots(files)
    const stored = await files.getPlain(STORE)
    const isDamaged = stored !== undefined && parseStore(files, stored) === undefined
    if (await files.putPlain(STORE, content, isDamaged ? undefined : 'new')) return isNew ? 'created' : 'found'
    mark = await readMark(files)
  }
  if (mark.store !== store)
    refuse(
      'data-mismatch',
      `${files.of.location} has the archive of another store (${mark.store}), and this one is ${store}`,
      'Give each store a target of its own. To restore that archive instead, start on an empty directory.',
    )
  requireKey(files, mark)
  return isNew ? 'created' : 'found'
}

/** Without the store's id, only the names of the archives and their key show whose they are. */
async function requireOwnArchive({ files, name }: ServerArchive, isAlone: boolean): Promise<void> {
  const archives = await listArchives(files)
  const own = archives.find((archive) => archive.name === name)
  if (own === undefined && isAlone && archives.length > 0)
    refuse(
      'data-mismatch',
      `${files.of.location} has the archive of another store, whose mark is lost`,
      'Give each store a target of its own. To restore that archive instead, start on an empty directory.',
    )
  // With another key, this throws.
  const [record] = (await own?.list('log', 0, 1)) ?? []
  if (record !== undefined) await own?.record(record.label)
}

export async function isRegistered({ files, name }: ServerArchive): Promise<boolean> {
  return (await files.getPlain(MEMBERS + name)) !== undefined
}

export async function registerMember({ files, name }: ServerArchive): Promise<void> {
  await files.putPlain(MEMBERS + name, jsonOf({}))
}

/** These are an archive's oldest files, so a lifecycle rule expires them first. An unmounted directory lacks them too. */
export async function isMarked({ files, name }: ServerArchive): Promise<boolean> {
  const [store, member] = await Promise.all([STORE, MEMBERS + name].map(async (file) => files.getPlain(file)))
  return store !== undefined && member !== undefined && parseStore(files, store) !== undefined
}

/** Deletes a member's archive. Its registration goes last, so that an interrupted call is repeated. */
export async function deleteMember(archive: ServerArchive): Promise<void> {
  await archive.deleteAll()
  await archive.files.delete(MEMBERS + archive.name)
}

export async function listMembers(files: TargetFiles): Promise<readonly ServerArchive[]> {
  const [registered, found] = await Promise.all([files.list(MEMBERS), listArchives(files)])
  const names = new Set([...registered.map(({ name }) => name.slice(MEMBERS.length)), ...found.map(({ name }) => name)])
  return [...names]
    .filter((name) => SERVER_NAME.test(name))
    .toSorted()
    .map((name) => new ServerArchive(files, name))
}

/** The members that have any file. Each request skips to the next. */
async function listArchives(files: TargetFiles): Promise<readonly ServerArchive[]> {
  const archives: ServerArchive[] = []
  for (let after: string | undefined; ;) {
    const [first] = await files.list(SERVERS, { after, limit: 1 })
    if (first === undefined) return archives
    const [name = ''] = first.name.slice(SERVERS.length).split('/')
    if (SERVER_NAME.test(name) && archives.at(-1)?.name !== name) archives.push(new ServerArchive(files, name))
    const end = `${SERVERS}${name}/~`
    after = end > first.name ? end : first.name
  }
}

/**
 * `skein backup init`: lets an empty directory begin a store with this target. `isForced` also frees a mark whose store
 * has never completed an image. Nothing that can be restored is ever deleted.
 */
export async function initTarget(files: TargetFiles, isForced: boolean): Promise<'marked' | 'unchanged' | 'freed'> {
  const { location } = files.of
  const mark = await readMark(files)
  if (mark.type === 'unused') return 'unchanged'
  await requireNoSnapshots(files)
  if (mark.type === 'used') {
    const members = await listMembers(files)
    for (const member of members)
      if ((await member.images()).length > 0)
        refuse('already-exists', `${location} has an archive`, 'A new store needs a directory or prefix of its own.')
    if (!isForced) throw withoutImage(location)
    for (const member of members) await deleteMember(member)
    await release(files)
  }
  await files.putPlain(MARK, jsonOf({}))
  if (mark.type === 'used') await files.delete(STORE)
  return mark.type === 'used' ? 'freed' : 'marked'
}

export function withoutImage(location: string): SkeinError {
  return new SkeinError({
    ...failure('backup-damaged', `a store has used ${location}, but there is no image of it`),
    hint: `If its data directory exists, start on that. If the store is lost and stopped, begin again with: skein backup init ${location} --force`,
  })
}
