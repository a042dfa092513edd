/**
 * The files that say whose archive a target has. They are plain JSON, so that a wrong key is not taken for damage.
 *
 *     archive.json         `skein backup init` has marked the target
 *     archive-store.json   the store that uses it, and the id of its key
 *     members/NAME         a member of that store, whose archive is below servers/NAME/
 */
import { failure, refuse, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { release } from './reservation.ts'
import { ServerArchive } from './server-archive.ts'
import type { TargetFiles } from './target-files.ts'

const MARK = 'archive.json'
const STORE = 'archive-store.json'
const MEMBERS = 'members/'
/** Where `skein backup create` keeps its snapshots. */
const SNAPSHOTS = 'moments/'
const FORMAT = 1
const SERVER_NAME = /^[0-9a-f]{1,16}-[0-9a-f]{8}$/

type Used = { readonly type: 'used'; readonly store: string; readonly keyId: string | undefined }
export type Mark = { readonly type: 'unmarked' | 'unused' } | Used

const jsonOf = (fields: object): Uint8Array => utf8(`${JSON.stringify({ format: FORMAT, ...fields })}\n`)

export async function readMark(files: TargetFiles): Promise<Mark> {
  const stored = await files.getPlain(STORE)
  if (stored !== undefined) return parseStore(files, stored)
  return { type: (await files.getPlain(MARK)) === undefined ? 'unmarked' : 'unused' }
}

function parseStore(files: TargetFiles, bytes: Uint8Array): Used {
  let fields: Partial<Record<string, unknown>>
  try {
    fields = Object(JSON.parse(text(bytes))) as typeof fields
  } catch {
    return files.damaged(STORE, 'is not JSON')
  }
  const { format, store, keyId } = fields
  if (typeof format === 'number' && format > FORMAT)
    refuse('data-newer', `${files.of.location} has an archive of format ${format}; this version knows up to ${FORMAT}`)
  if (typeof store !== 'string') return files.damaged(STORE, 'names no store')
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
export async function useMark(files: TargetFiles, store: string): Promise<'created' | 'found'> {
  let mark = await readMark(files)
  const isNew = mark.type !== 'used'
  if (mark.type !== 'used') {
    await requireNoSnapshots(files)
    if (await files.putPlain(STORE, jsonOf({ store, keyId: files.of.cipher?.keyId }), 'new')) return 'created'
    mark = parseStore(files, (await files.getPlain(STORE)) ?? files.damaged(STORE, 'is missing'))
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

export async function isRegistered({ files, name }: ServerArchive): Promise<boolean> {
  return (await files.getPlain(MEMBERS + name)) !== undefined
}

export async function registerMember({ files, name }: ServerArchive): Promise<void> {
  await files.putPlain(MEMBERS + name, jsonOf({}))
}

/** These are an archive's oldest files, so a lifecycle rule expires them first. An unmounted directory lacks them too. */
export async function isMarked({ files, name }: ServerArchive): Promise<boolean> {
  const found = await Promise.all([STORE, MEMBERS + name].map(async (file) => files.getPlain(file)))
  return !found.includes(undefined)
}

/** Deletes a member's archive. Its registration goes last, so that an interrupted call is repeated. */
export async function deleteMember(archive: ServerArchive): Promise<void> {
  await archive.deleteAll()
  await archive.files.delete(MEMBERS + archive.name)
}

export async function listMembers(files: TargetFiles): Promise<readonly ServerArchive[]> {
  const names = (await files.list(MEMBERS)).map(({ name }) => name.slice(MEMBERS.length))
  return names.filter((name) => SERVER_NAME.test(name)).map((name) => new ServerArchive(files, name))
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
