apiVersion: example.com/v1
kind: Shop
metadata:
  name: corner
  namespace: shop
spec:
  goods:
  - tea
  - - a
    - b
  - {}
  open: true
  owner: null
  share: 0.25
  shelves: 12
