/** `skein bucket public` and `skein bucket private`: allow and revoke anonymous reads. */
import type { BucketInfo, Client } from '../../client/index.ts'
import type { CommandSession } from '../client-session.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

/** Formats a bucket's public prefixes as in a bucket policy: `photos/avatars/*`. */
export const publicPatterns = ({ name, publicPrefixes = [] }: Pick<BucketInfo, 'name' | 'publicPrefixes'>): string[] =>
  publicPrefixes.map((prefix) => inOneLine(`${name}/${prefix}*`))

export async function changePublicAccess(
  { buckets }: Client,
  { endpoints, options }: CommandSession,
  { form, place: location }: { readonly form: 'public' | 'private'; readonly place: string },
  output: Output,
): Promise<void> {
  const [name = ''] = location.split('/', 1)
  const prefix = location.slice(name.length + 1)
  const publicPrefixes = await buckets[form === 'public' ? 'makePublic' : 'makePrivate'](name, { prefix })
  if (output.json) return output.object({ bucket: name, publicPrefixes })
  if (publicPrefixes.length === 0) return output.print(`${name} is private.`)
  const origin = `${options.tls === undefined ? 'http' : 'https'}://${endpoints.addresses[0]}`
  output.print('Anyone who reaches a server can read these objects:')
  for (const pattern of publicPatterns({ name, publicPrefixes })) output.print(`  ${origin}/${pattern}`)
  if (form === 'public' && prefix !== '' && !prefix.endsWith('/'))
    output.print(inOneLine(`The prefix has no final slash, so it also matches keys such as ${prefix}-old/x.`))
}
