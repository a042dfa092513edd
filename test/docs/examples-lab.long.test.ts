/** Runs the simulator examples. Each must find its bug within a few seeds, and pass once it is fixed. */
import { test } from 'node:test'
import { LAB_EXAMPLES, play } from './examples.testkit.ts'

for (const [name, shows] of Object.entries(LAB_EXAMPLES)) test(`example ${name}`, async () => play(name, shows, []))
