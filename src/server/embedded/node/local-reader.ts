/** The code for local reads, which the application's thread loads only once it reads often. */
import { crc32 } from '../../../platform/base/index.ts'
import { nodeChecksums, nodeSharedMemory } from '../../../platform/world/node/index.ts'
import { loadReadOnlyLmdb, type OpenReadOnlyStore } from '../../../storage/engine/index.ts'
import { LocalStores } from '../index.ts'
import { withOwnLmdbList } from './lmdb-list.ts'

/** For so few bytes, such as a key, the native call costs more than the loop. */
const MAX_LOOPED_BYTES = 40

const checksum: typeof crc32 = (bytes, seed) =>
  bytes.length <= MAX_LOOPED_BYTES ? crc32(bytes, seed) : nodeChecksums.checksum(bytes, seed)

export async function loadLocalStores(isRunning: () => boolean): Promise<LocalStores | undefined> {
  const openStore = await withOwnLmdbList(
    async () => new Promise<OpenReadOnlyStore | undefined>((done) => loadReadOnlyLmdb(checksum, done)),
  )
  return openStore && new LocalStores({ memory: nodeSharedMemory, openStore, isRunning })
}
