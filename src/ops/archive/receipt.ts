/**
 * A receipt in the chain says that an image was complete, so that a restore can tell one that has vanished from one that
 * a crash has cut short. It is a file in a record without cuts, which the previous release ignores.
 */
import { text, utf8 } from '../../platform/base/index.ts'
import type { ArchivedFile } from '../../protocol/wire/index.ts'
import { imageName, type ImageName, type StoredRecord } from './server-archive.ts'

const RECEIPT = 'image'

export const receiptFor = (image: ImageName): readonly ArchivedFile[] => [
  { name: RECEIPT, content: utf8(imageName(image)) },
]

export function receiptIn({ cuts, files = [], state }: StoredRecord): ImageName | undefined {
  // No release closes an archive before the image of its last break is complete.
  if (state.isClosed) return { number: state.lastBreak, atMs: state.atMs }
  const file = cuts.length === 0 ? files.find(({ name }) => name === RECEIPT) : undefined
  if (file === undefined) return undefined
  const [number = 0, atMs = 0] = text(file.content).split('-').map(Number)
  return { number, atMs }
}
