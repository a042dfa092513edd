/** The verbs of `skein bucket`, `skein object` and `skein access-key`. */
import type { Client } from '../../client/index.ts'
import { CLIENT_OPTIONS, withClient, type CommandSession } from '../client-session.ts'
import type { Command } from '../command.ts'
import { EXIT } from '../exit.ts'
import { noun, rejectUsage, type Verb } from '../noun.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { permissionVerbs } from '../permission-commands.ts'
import { SINCE_HELP } from '../since.ts'
import { createAccessKey, deleteAccessKey, listAccessKeys } from './access-keys.ts'
import { copyTo, createBucket, deleteBucket, listBuckets, openRestored } from './bucket.ts'
import { checkBucket } from './bucket-check.ts'
import { changePublicAccess } from './bucket-public.ts'
import { scrubBuckets } from './bucket-scrub.ts'
import { changeVersions, undelete } from './bucket-versions.ts'
import { requireBucket } from './require-bucket.ts'

type Context = {
  readonly client: Client
  readonly session: CommandSession
  readonly parsed: Parsed
  readonly output: Output
}

/** `act` resolves with an exit code, or with nothing if it succeeds. */
const connected =
  (act: (context: Context, first: string, second: string) => Promise<number | void>): Verb['run'] =>
  async ([first = '', second = ''], parsed, output) =>
    withClient(parsed, async (client, session) => {
      const code = await act({ client, session, parsed, output }, first, second)
      return typeof code === 'number' ? code : EXIT.ok
    })

/** An empty argument is usually an unset shell variable, and must not count as an omitted one. */
const withoutEmptyWords = (name: string, verbs: readonly Verb[]): readonly Verb[] =>
  verbs.map((verb) => ({
    ...verb,
    run: async (words, parsed, output) =>
      words.includes('') ? rejectUsage(name, verb) : verb.run(words, parsed, output),
  }))

/** Imports lazily: other commands should not load the code of transfers. */
async function transferIn(
  { client }: Context,
  location: string,
  transfer: (verbs: typeof import('./bucket-objects.ts'), objects: Client) => Promise<number>,
): Promise<number> {
  await requireBucket(client, location.split('/', 1)[0] ?? '')
  return transfer(await import('./bucket-objects.ts'), client)
}

const UNDELETE_OPTIONS: OptionSpecs = {
  since: option('TIME', `restore objects deleted ${SINCE_HELP} (required)`),
  'dry-run': flag('only report what would be restored'),
  'allow-public': flag('include objects that were deleted before their prefix became public'),
  expired: flag('include objects that a lifecycle rule expired'),
}
const RECURSIVE = { recursive: flag('all objects below the folder') } as const
const PERMISSIONS = permissionVerbs('bucket', ['read', 'readwrite'], (client) => client.buckets)

const accessVerb = (form: 'public' | 'private', summary: string, details: readonly string[]): Verb => ({
  name: form,
  summary,
  usage: 'BUCKET[/PREFIX]',
  details,
  examples: [`${form} photos/avatars/`],
  run: connected(async ({ client, session, output }, place) =>
    changePublicAccess(client, session, { form, place }, output),
  ),
})

export const BUCKET_COMMAND: Command = noun({
  name: 'bucket',
  group: 'objects',
  summary: 'manage S3 buckets, their permissions and versioning',
  details: ['Every server serves the S3 API on its port, for the AWS SDK, rclone, s3cmd and others.'],
  options: CLIENT_OPTIONS,
  examples: ['bucket create photos', 'bucket allow photos ann readwrite', 'bucket versions photos 30d'],
  verbs: withoutEmptyWords('bucket', [
    {
      name: 'list',
      summary: 'list the buckets, with their sizes and public prefixes',
      usage: '',
      run: connected(async ({ client, output }) => listBuckets(client, output)),
    },
    {
      name: 'create',
      summary: 'create a bucket',
      usage: 'NAME',
      run: connected(async ({ client, output }, name) => createBucket(client, name, output)),
    },
    {
      name: 'delete',
      summary: 'delete an empty bucket',
      usage: 'NAME',
      run: connected(async ({ client, output }, name) => deleteBucket(client, name, output)),
    },
    PERMISSIONS.users,
    { ...PERMISSIONS.allow, details: ['With authentication enabled, root grants other users access.'] },
    PERMISSIONS.disallow,
    accessVerb('public', 'let anyone download the objects with a prefix, without a signature', [
      'Listings and old versions stay private.',
    ]),
    accessVerb('private', 'require a signature again', ['It applies to PREFIX and to every longer prefix.']),
    {
      name: 'versions',
      summary: 'show or set how long overwritten and deleted versions are retained',
      usage: 'NAME [30d|off]',
      details: [
        'Another lifecycle rule may expire versions earlier. off retains no new versions. NAME alone also shows the lifecycle rules.',
      ],
      examples: ['versions photos 30d'],
      run: connected(async ({ client, output }, name, retention) => changeVersions(client, name, retention, output)),
    },
    {
      name: 'verify',
      summary: 'report under-replicated, damaged and lost objects',
      details: ['Exits with 1 if there are any.'],
      usage: '[BUCKET] [--without S1,S2]',
      options: {
        without: option('S1,S2', 'report what would be lost with these servers and their disks (default: none)'),
      },
      examples: ['verify --without S1,S2'],
      run: async ([bucket], parsed, output) => checkBucket(bucket, parsed, output),
    },
    {
      name: 'scrub',
      summary: 'read all blobs on every server now, compare their checksums, and repair damage',
      usage: '',
      details: [
        'Blobs hold the large and the packed objects of all buckets. If this command is interrupted, the servers continue, and running it again waits for them.',
        'Exits with 1 if a blob could not be repaired, or a server could not be scrubbed.',
      ],
      run: connected(async ({ client, session, output }) => scrubBuckets(client, session, output)),
    },
    {
      name: 'open',
      summary: 'unblock a bucket after an interrupted restore that cannot be repeated',
      usage: 'NAME',
      details: ['The bucket holds only the objects restored so far.'],
      run: connected(async ({ session, output }, name) => openRestored(name, session, output)),
    },
  ]),
})

export const OBJECT_COMMAND: Command = noun({
  name: 'object',
  group: 'objects',
  summary: 'list, download, upload, delete or undelete the objects of a bucket',
  options: CLIENT_OPTIONS,
  // `skein bucket` took it with every verb.
  examples: ['object copy ~/Pictures photos/2026', 'object list photos/2026', 'object get photos/2026/cat.jpg'],
  verbs: withoutEmptyWords('object', [
    {
      name: 'list',
      summary: 'list the objects in a folder',
      usage: 'BUCKET[/FOLDER] [--recursive]',
      options: RECURSIVE,
      run: connected(async (context, place) =>
        transferIn(context, place, ({ listObjects }, objects) =>
          listObjects(objects, place, context.parsed.flag('recursive'), context.output),
        ),
      ),
    },
    {
      name: 'get',
      summary: 'download an object; exits with 2 if it does not exist',
      usage: 'BUCKET/KEY [FILE|-]',
      details: ['Without FILE, saves the object under its own name in the current directory, unless that file exists.'],
      run: connected(async (context, place, file) =>
        transferIn(context, place, ({ getObject }, objects) => getObject(objects, place, file, context.output)),
      ),
    },
    {
      name: 'put',
      summary: 'upload a file, or standard input',
      usage: 'FILE|- BUCKET[/KEY]',
      examples: ['put cat.jpg photos/2026/'],
      run: connected(async (context, file, place) =>
        transferIn(context, place, ({ putObject }, objects) => putObject(objects, file, place, context.output)),
      ),
    },
    {
      name: 'copy',
      summary: 'upload a folder with everything below it',
      usage: 'FOLDER BUCKET/PREFIX [--skip-special]',
      options: { 'skip-special': flag('exit with 0 although symbolic links and special files are not copied') },
      details: [
        'Sets each object’s content type from its file extension. If a file fails, it reports it, copies the others, and exits with 1.',
      ],
      run: connected(async (context, directory, place) =>
        transferIn(context, place, (_, objects) =>
          copyTo(objects, { directory, place, skipsSpecial: context.parsed.flag('skip-special') }, context.output),
        ),
      ),
    },
    {
      name: 'delete',
      summary: 'delete an object, or a whole folder',
      usage: 'BUCKET/KEY [--recursive]',
      options: RECURSIVE,
      details: ['If an object fails, it reports it, deletes the others, and exits with 1.'],
      run: connected(async (context, place) =>
        transferIn(context, place, ({ removeObjects }, objects) =>
          removeObjects(objects, place, context.parsed.flag('recursive'), context.output),
        ),
      ),
    },
    {
      name: 'undelete',
      summary: 'restore the objects deleted since a time, except those written again',
      usage: 'BUCKET[/PREFIX] --since TIME [--dry-run]',
      options: UNDELETE_OPTIONS,
      details: ['An object keeps its age, so the command reports when a lifecycle rule will expire it.'],
      examples: ['undelete photos/2026 --since 1h'],
      run: connected(async ({ client, parsed, output }, place) => undelete(client, place, parsed, output)),
    },
  ]),
})

export const ACCESS_KEY_COMMAND: Command = noun({
  name: 'access-key',
  group: 'objects',
  summary: 'list, create or delete S3 access keys',
  options: CLIENT_OPTIONS,
  examples: ['access-key create', 'access-key delete SKEINAXXXXXXXXXXXXXX'],
  verbs: withoutEmptyWords('access-key', [
    {
      name: 'list',
      summary: 'list the access keys',
      usage: '',
      run: connected(async ({ client, output }) => listAccessKeys(client, output)),
    },
    {
      name: 'create',
      summary: 'create an access key, and print its secret once',
      usage: '[USER]',
      details: [
        'Without authentication, an access key is valid for all buckets. With it, a key has the permissions of the user who created it, and is revoked with that user. root can create keys for other users. Keys created before authentication was enabled stop working.',
      ],
      examples: ['create ann --user root'],
      run: connected(async ({ client, session, output }, user) => createAccessKey(client, session, user, output)),
    },
    {
      name: 'delete',
      summary: 'revoke an access key',
      usage: 'ID',
      run: connected(async ({ client, output }, id) => deleteAccessKey(client, id, output)),
    },
  ]),
})
