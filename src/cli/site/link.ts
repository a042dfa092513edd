/** `skein site invite` and `skein site join`: create the two ends of a link. */
import { existsSync } from 'node:fs'
import { join as pathIn } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Link } from '../../ops/node/sites/index.ts'
import {
  isSiteName,
  LINK_FILE,
  markerOf,
  newLinkKey,
  peerOf,
  readLink,
  readLinkKey,
  writeSecret,
} from '../../ops/node/sites/index.ts'
import { joinSpace, markSpace } from '../../ops/sites/index.ts'
import { spaceName, withClient } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { ignoreSecret, ignoreSecretInWorkTree } from '../../ops/node/index.ts'
import { printable } from '../printable.ts'
import { argumentsOf, required, withLock } from './directory.ts'
import { STATUS_FILE } from './status.ts'

export async function invite(parsed: Parsed, output: Output): Promise<number> {
  const [peer = ''] = argumentsOf(parsed, 'SITE')
  const self = required(parsed, 'as', 'NAME')
  const directory = required(parsed, 'dir', 'DIR')
  const out = required(parsed, 'out', 'FILE')
  const space = spaceName(parsed) ?? usage('skein site invite needs --space NAME')
  for (const name of [peer, self])
    if (!isSiteName(name)) usage(`a site's name must have 1 to 32 of a-z, 0-9, - and _, not ${JSON.stringify(name)}`)
  if (peer === self) usage(`the two sites need different names, but both are ${JSON.stringify(self)}`)
  const linkFile = pathIn(directory, LINK_FILE)
  if (existsSync(linkFile)) rejectOtherLink(directory)
  requireUnused(directory)
  if (existsSync(out)) refuse('already-exists', `cannot write the key file: ${out} exists already`)
  return withClient(parsed, (client, { world }) =>
    withLock(world, directory, async () => {
      const marker = await markSpace(world, await client.space(space, { kind: 'available' }).exchange())
      const key = newLinkKey(space, [self, peer], marker)
      // The key file first: from it, `join` can complete this end after a crash.
      await writeSecret(out, key)
      await writeSecret(linkFile, { ...key, self })
      ignoreSecretInWorkTree(out)
      ignoreSecret(linkFile)
      if (output.json) output.object({ space, site: self, peer, keyFile: out })
      else output.print(`Anyone with ${out} can read and change all of ${space}.`)
      return EXIT.ok
    }),
  )
}

export async function join(parsed: Parsed, output: Output): Promise<number> {
  const [file = ''] = argumentsOf(parsed, 'FILE')
  const self = required(parsed, 'as', 'NAME')
  const directory = required(parsed, 'dir', 'DIR')
  const key = readLinkKey(file)
  if (!key.sites.includes(self)) usage(`${file} links ${key.sites.join(' and ')}, so --as must name one of them`)
  const link: Link = { ...key, space: parsed.text('space') ?? key.space, self }
  const { space } = link
  const linkFile = pathIn(directory, LINK_FILE)
  if (!existsSync(linkFile)) requireUnused(directory)
  return withClient(parsed, (client, { world }) =>
    withLock(world, directory, async () => {
      const hasLink = existsSync(linkFile)
      if (hasLink && !isDeepStrictEqual(readLink(directory), link)) rejectOtherLink(directory)
      await joinSpace(await client.space(space, { kind: 'available' }).exchange(), markerOf(link))
      if (!hasLink) await writeSecret(linkFile, link)
      ignoreSecret(linkFile)
      if (!hasLink && self === key.sites[0] && !output.json)
        output.progress(`${self} is the site that invited. The invited site joins with --as ${peerOf(link)}.`)
      if (output.json) output.object({ space, site: self, peer: peerOf(link) })
      else output.print(`${printable(space)} is linked with ${peerOf(link)}, and takes writes now.`)
      return EXIT.ok
    }),
  )
}

/** The agent would overwrite another program's files, or send and import the bundles of an earlier link's space. */
function requireUnused(directory: string): void {
  const leftover = ['ledger', 'writer', 'in', 'out', STATUS_FILE].find((name) => existsSync(pathIn(directory, name)))
  if (leftover !== undefined)
    refuse(
      'already-exists',
      `${pathIn(directory, leftover)} exists already, and the agent needs that name`,
      'Choose a new --dir.',
    )
}

function rejectOtherLink(directory: string): never {
  return refuse(
    'already-exists',
    `cannot link the sites: ${directory} has another link`,
    'Each link needs a --dir of its own.',
  )
}
