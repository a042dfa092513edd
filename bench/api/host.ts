/** The process that runs the server of the interfaces `guest`, `network` and `command`. Argument: its options, as JSON. */
import { Skein } from '../../src/index.ts'

process.once('disconnect', () => process.exit(0))
await Skein.open(JSON.parse(process.argv[2] ?? '') as Parameters<typeof Skein.open>[0]).start()
process.send?.('ready')
