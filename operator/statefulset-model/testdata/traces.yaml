# Scripted StatefulSet traces. The model in quorate-statefulset-model and the real controller must reach the
# same state after each step. Pods of an image whose name begins with `bad` never become ready.
#
#   scale: N         partition: N      image: NAME       change: {several of these in one write}
#   delete: N        the pod of this ordinal            lose: N     its claim, and then it
#   crash: N         it is not ready until `recover: N`  fail: N    it has ended for good
- {name: scaled out and in, steps: [{scale: 5}, {scale: 3}, {scale: 5}]}
- {name: scaled to none and back, steps: [{scale: 0}, {scale: 3}]}
- {name: scaled in while a pod is down, steps: [{crash: 1}, {scale: 2}, {recover: 1}]}
- {name: scaled out while a pod is down, steps: [{crash: 0}, {scale: 5}, {recover: 0}]}
- {name: every pod deleted, steps: [{delete: 0}, {delete: 1}, {delete: 2}]}
- {name: a pod that ended, steps: [{fail: 1}, {fail: 0}]}
- {name: a crash keeps its pod, steps: [{crash: 2}, {recover: 2}]}
- {name: a claim is lost, steps: [{lose: 1}, {lose: 2}]}
- {name: a claim is lost while another pod is down, steps: [{crash: 0}, {lose: 2}, {recover: 0}]}
- {name: upgraded at once, steps: [{image: b}]}
- {name: upgraded by lowering the partition, steps: [{change: {image: b, partition: 3}}, {partition: 2}, {partition: 1}, {partition: 0}]}
- {name: a pod below the partition comes back old, steps: [{change: {image: b, partition: 2}}, {delete: 0}, {delete: 2}]}
- {name: raising the partition takes nothing back, steps: [{change: {image: b, partition: 1}}, {partition: 3}, {delete: 2}]}
- {name: reverted before anything rolled, steps: [{change: {image: b, partition: 3}}, {image: a}, {partition: 0}]}
- {name: reverted half way, steps: [{change: {image: b, partition: 1}}, {change: {image: a, partition: 0}}]}
- {name: reverted half way behind a fence, steps: [{change: {image: b, partition: 2}}, {change: {image: a, partition: 3}}, {delete: 2}]}
- {name: a bad canary stops, steps: [{change: {image: bad, partition: 2}}, {partition: 0}]}
- {name: a bad canary is reverted and deleted, steps: [{change: {image: bad, partition: 2}}, {change: {image: a, partition: 3}}, {delete: 2}, {partition: 0}]}
- {name: a bad canary is corrected, steps: [{change: {image: bad, partition: 2}}, {image: b}, {delete: 2}, {partition: 0}]}
- {name: a bad image everywhere stops at the first, steps: [{image: bad}, {image: a}, {delete: 2}]}
- {name: an upgrade waits for a pod that is down, steps: [{crash: 2}, {image: b}, {recover: 2}]}
- {name: an upgrade passes a pod that is down below the partition, steps: [{crash: 0}, {change: {image: b, partition: 2}}, {partition: 1}, {recover: 0}, {partition: 0}]}
- {name: scaled out amid an upgrade, steps: [{change: {image: b, partition: 2}}, {scale: 5}, {partition: 0}]}
- {name: scaled in amid an upgrade, steps: [{scale: 5}, {change: {image: b, partition: 3}}, {scale: 3}, {partition: 0}]}
- {name: scaled to one amid an upgrade, steps: [{change: {image: b, partition: 2}}, {scale: 1}, {scale: 3}, {partition: 0}]}
- {name: a claim is lost amid an upgrade, steps: [{change: {image: b, partition: 2}}, {lose: 0}, {lose: 2}, {partition: 0}]}
- {name: two upgrades in a row, steps: [{change: {image: b, partition: 2}}, {image: c}, {partition: 0}, {image: a}]}
- {name: an ended pod amid an upgrade, steps: [{change: {image: b, partition: 2}}, {fail: 0}, {fail: 2}, {partition: 0}]}
- {name: image and size in one write, steps: [{change: {image: b, scale: 5, partition: 4}}, {change: {scale: 3, partition: 0}}]}
- {name: scaled to none amid an upgrade, steps: [{change: {image: b, partition: 3}}, {scale: 0}, {scale: 3}, {partition: 0}]}
