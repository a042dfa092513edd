/**
 * Runs the examples of the simulator. Each must find its mistake within some seeds, and find nothing after the mistake
 * is repaired.
 */
import { test } from 'node:test'
import { LAB_EXAMPLES, play } from './examples.testkit.ts'

for (const [name, shows] of Object.entries(LAB_EXAMPLES)) test(`example ${name}`, async () => play(name, shows, []))
