/** `skein backup init`, and `list`, `verify` and `adopt` for an archive. */
import { resolve } from 'node:path'
import {
  adopt,
  initTarget,
  rangesOf,
  readMark,
  release,
  releaseTo,
  requireFencing,
  survey,
  timeText,
} from '../../../ops/archive/index.ts'
import { count, formatSize } from '../../../ops/health/index.ts'
import { withDisk } from '../../../ops/node/backup-files/index.ts'
import { EXIT, refuse, usage } from '../../exit.ts'
import type { Parsed } from '../../options.ts'
import type { Output } from '../../output.ts'
import { table } from '../../table.ts'
import { printMoment, withMembers } from './download.ts'
import { lostObjectsOf, printLostObjects } from './lost-objects.ts'
import { archiveAt, filesAt, momentOf, clockSideOf } from './open.ts'
import { isSingleServer, withBackupSource } from './snapshot.ts'

export async function initArchive(location: string, parsed: Parsed, output: Output): Promise<number> {
  return withDisk(async (world) => {
    const files = await filesAt(world, location, parsed, output)
    await requireFencing(files)
    const outcome = await initTarget(files, parsed.flag('force'))
    if (output.json) output.object({ event: 'initialized', target: location, outcome })
    else
      output.print(`${location} is marked: the first server that starts with it on an empty directory begins a store.`)
    return EXIT.ok
  })
}

export async function releaseArchive(location: string, parsed: Parsed, output: Output): Promise<number> {
  const next = parsed.text('to')
  if (next?.trim() === '') usage('--to needs the name of a deployment')
  await withDisk(async (world) => {
    const files = await filesAt(world, location, parsed, output)
    if ((await readMark(files)).type !== 'used') refuse('not-found', `${location} has no archive`, 'Check the target.')
    await (next === undefined ? release(files) : releaseTo(files, next))
  })
  if (output.json) output.object({ event: 'released', target: location, to: next })
  else if (next !== undefined) output.print(`${location} is released to the deployment ${JSON.stringify(next)}.`)
  else output.print(`${location} is released: the next server that starts on an empty directory may take it.`)
  return EXIT.ok
}

export async function listArchive(location: string, parsed: Parsed, output: Output): Promise<number> {
  const members = await withDisk(async (world) => {
    const found = await survey(await filesAt(world, location, parsed, output))
    return Promise.all(
      found.members.map(async (member) => {
        const { ranges, uncheckedBeforeMs, lacksImage } = await rangesOf(member)
        const { archive, images, damage } = member
        return {
          member: archive.name,
          ranges,
          uncheckedBeforeMs,
          lacksImage,
          images: images.length,
          damage: damage?.message,
        }
      }),
    )
  })
  if (output.json) output.object({ archives: members })
  else if (members.length === 0) output.print(`${location} is marked, but has no archive yet`)
  else {
    const rows = members.flatMap(({ member, ranges }) =>
      ranges.flatMap(({ fromMs, toMs }, at) => {
        const nextMs = ranges[at + 1]?.fromMs
        const range = [member, timeText(fromMs), timeText(toMs), 'restorable']
        if (nextMs === undefined) return [range]
        if (nextMs <= toMs) return [range, [member, timeText(toMs), timeText(nextMs), 'clock step']]
        return [range, [member, timeText(toMs + 1), timeText(nextMs - 1), 'hole']]
      }),
    )
    const columns = ['MEMBER', 'FROM', 'TO', 'STATE'].map((title, at) => ({ title, leaveOut: at === 0 ? 1 : 0 }))
    const cells = rows.map((row) => ({ cells: row.map((text) => ({ text })) }))
    for (const line of table(output, columns, cells)) output.print(line)
  }
  for (const { member, lacksImage, uncheckedBeforeMs, damage } of members) {
    if (damage !== undefined) output.progress(`warning: the newest writes of ${member} cannot be restored: ${damage}`)
    if (lacksImage)
      output.progress(`warning: the newest writes of ${member} await an image, and cannot be restored yet`)
    if (uncheckedBeforeMs !== undefined)
      output.progress(`warning: ${member} has too many holes to list those before ${timeText(uncheckedBeforeMs)}`)
  }
  return EXIT.ok
}

/** Restores one moment into a temporary directory, replays it, and reads every space. */
export async function verifyArchive(location: string, parsed: Parsed, output: Output): Promise<number> {
  const atMs = momentOf(parsed)
  return withDisk(async (world) => {
    const request = {
      archive: await archiveAt(world, location, parsed, output),
      atMs,
      clockSide: clockSideOf(parsed),
      output,
    }
    return withMembers(request, async ({ copies, damaged }) => {
      const [spaces, lostObjects] = await withBackupSource(world, copies, output, async (_world, source) => {
        for (const space of source.spaces.values()) for await (const chunk of space.chunks()) void chunk
        const objects = isSingleServer(copies) ? source.files : undefined
        return [[...source.spaces.keys()], objects ? await lostObjectsOf(world, objects, copies[0].directory) : []]
      })
      for (const copy of copies) printMoment(request, copy)
      printLostObjects(output, lostObjects)
      const members = copies.map(({ name, atMs: reachedMs, isInHole, imageBytes, entries, chunks, lostChunks }) => {
        if (lostChunks > 0) output.progress(`warning: the archive of ${name} has lost ${count(lostChunks, 'chunk')}`)
        return { name, atMs: reachedMs, isInHole, imageBytes, entries, chunks, lostChunks }
      })
      const total = (field: 'imageBytes' | 'entries' | 'chunks'): number =>
        members.reduce((sum, member) => sum + member[field], 0)
      const read = `${formatSize(total('imageBytes'))} of images, ${count(total('entries'), 'replayed command')} and ${count(total('chunks'), 'chunk')}`
      if (output.json) output.object({ event: 'verified', spaces, members, damaged, lostObjects })
      else output.print(`${location} restores ${count(spaces.length, 'space')}, from ${read}`)
      if (damaged > 0 || copies.some(({ bypassed }) => bypassed !== undefined)) return EXIT.refused
      const lacksSome = lostObjects.length > 0 || copies.some(({ isInHole, lostChunks }) => isInHole || lostChunks > 0)
      return lacksSome ? EXIT.withoutSome : EXIT.ok
    })
  })
}

export async function adoptArchive(location: string, parsed: Parsed, output: Output): Promise<number> {
  const directory =
    parsed.text('data') ??
    usage(`${location} is an archive, so skein backup adopt needs --data DIR of a stopped server`)
  await withDisk(async (world) => {
    const { members, store } = await archiveAt(world, location, parsed, output)
    await adopt({
      members: members.map(({ archive }) => archive),
      store,
      dataDirectory: resolve(directory),
      onWait: () => output.progress('waiting for the last server to hand over, or to stay silent'),
    })
  })
  if (output.json) output.object({ event: 'adopted', directory })
  else {
    output.print(`${directory} now continues the archive in ${location}, which keeps its earlier moments.`)
    output.print('Start the server on it. Until that has sent an image, an empty directory restores the old history.')
  }
  return EXIT.ok
}
