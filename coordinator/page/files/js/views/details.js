// The views that the fleet overview does not need. They are loaded after it.
export { auditView } from './audit.js';
export { connectView } from './connect.js';
export { groupView } from './group.js';
export { nodesView, nodeView } from './nodes.js';
export { replayView } from './replay.js';
export { settingsView } from './settings.js';
